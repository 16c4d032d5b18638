import { describe, expect, test } from "vitest";
import { sectionsOf, sharedPrefix, shortName, shortNames, without } from "../src/text/names";
import { random } from "./fixtures";

describe("a prefix", () => {
  const site = ["cache:user:*", "limit:*", "queue:mail:*", "queue:mail:*:lock"].map((name) => `birds.example:${name}`);

  test("that nearly all names share is said once", () => {
    expect(sharedPrefix([...site, "lock:cart:*"])).toBe("birds.example:");
    expect(without("birds.example:", site[1])).toBe("…limit:*");
    expect(without("birds.example:", "lock:cart:*")).toBe("lock:cart:*");
  });

  test("is none if it is short, has a star, or few names have it", () => {
    expect(sharedPrefix(["a:x", "a:y", "a:z"])).toBe("");
    expect(sharedPrefix(["tenant:*:a", "tenant:*:b", "tenant:*:c"])).toBe("tenant:");
    expect(sharedPrefix([...site, "a", "b", "c"])).toBe("");
    expect(sharedPrefix([])).toBe("");
  });
});

describe("a shortened name", () => {
  test("keeps what tells it from its neighbours, and not its type", () => {
    const names = ["wait (list)", "active (list)", "delayed (sorted set)"].map(
      (end) => `notes.example:queue:inbox:${end}`,
    );
    expect(shortNames(names, 20)).toEqual(["…queue:inbox:wait", "…queue:inbox:active", "…queue:inbox:delayed"]);
    expect(shortNames(["app:eu:a-long-middle:cart:*", "app:us:a-long-middle:cart:*"], 14)).toEqual([
      "…eu:…cart:*",
      "…us:…cart:*",
    ]);
  });

  test("keeps the first words of a description", () => {
    const name = "Redis hashes, sets, sorted sets and streams";
    expect(shortName(name, [name, "S3 objects"], 16)).toBe("Redis hashes, …");
  });

  test("differs from the others also if the difference is inside of a long id", () => {
    const names = ["1", "2"].map((digit) => `session:${"a".repeat(40)}${digit}${"b".repeat(40)}`);
    expect(new Set(shortNames(names, 20)).size).toBe(2);
  });

  test("always fits", () => {
    const next = random(3);
    const name = () => Array.from({ length: 1 + next() * 60 }, () => "aab:* é"[Math.floor(next() * 7)]).join("");
    for (let run = 0; run < 200; run++)
      for (const short of shortNames([name(), name(), name()], 16)) expect(short.length).toBeLessThanOrEqual(16);
  });
});

test("ranges are divided where their first keys differ earliest", () => {
  const keys = (prefix: string, count: number) => Array.from({ length: count }, (_, at) => `${prefix}${at}`);
  const tables = Array(4).fill("DynamoDB tables");
  const names = [...tables, "a", "b", ...keys("cart:", 4), ...keys("user:", 5), ...keys("usage:", 4)];
  expect(sectionsOf(names, 3).map(({ name, row }) => [name, row])).toEqual([
    ["DynamoDB tables", 0],
    ["from a", 4],
    ["cart:…", 6],
    ["user:…", 10],
    ["usage:…", 15],
  ]);
});
