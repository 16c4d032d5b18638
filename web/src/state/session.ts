/** Signing in and out. The daemon passes both on to the node on its host. The browser keeps the session as a cookie. */

import type { Failure } from "../data/request";
import { ADMIN_API, getJson } from "../data/request";
import { causeProblem, NOT_ACCEPTED, NOT_KEPT, signInProblem } from "../text/failures";
import { loadConfig } from "./config";
import { askForFindings } from "./findings";
import { pollAgain } from "./poll";
import { failure } from "./store";

/** Signs in and asks for the data again. Returns why this failed, or "". */
export async function signIn(accessKey: string, secretKey: string): Promise<string> {
  const body = JSON.stringify({ access_key: accessKey, secret_key: secretKey });
  const refused = await post("login", { headers: { "content-type": "application/json" }, body });
  if (refused) return signInProblem(refused);
  await Promise.all([pollAgain(), loadConfig(), askForFindings()]);
  if (failure.value?.status !== 401) return "";
  return csrfToken() ? NOT_ACCEPTED : NOT_KEPT;
}

/** Signs out and loads the page again, so that no data stays. Returns why this failed, or "". */
export async function signOut(): Promise<string> {
  const refused = await post("logout", { headers: { "x-admin-csrf": csrfToken() } });
  // 401: the session had already expired.
  if (refused && refused.status !== 401) return `You are still signed in. ${causeProblem(refused)}`;
  location.reload();
  return "";
}

/** The node sets this cookie together with the session, which scripts can't read. */
export const csrfToken = () => /(?:^|; )admin_csrf=([^;]+)/.exec(document.cookie)?.[1] ?? "";

/** Returns null if the request succeeded. */
async function post(action: "login" | "logout", request: RequestInit): Promise<Failure | null> {
  const answer = await getJson(`${ADMIN_API}/auth/${action}`, { ...request, method: "POST" });
  return "failure" in answer ? answer.failure : null;
}
