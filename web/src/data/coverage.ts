/** Which nodes are in a picture from the history, and when each one is missing. */

export interface Gap {
  from_unix_ms: number;
  to_unix_ms: number;
}

export interface Covered {
  /** Its id, or its address if that is not known. */
  node: string;
  /** Its name in the fan-out block. Null if the daemon does not ask it. */
  entry: string | null;
  /** False if it has left the cluster. Then it is only listed for its gaps. */
  is_member: boolean;
  /** Its counts are there at the end of the picture. */
  included: boolean;
  gaps: Gap[];
}

/** Null if the daemon has no history, or is older. */
export const coverageOf = (json: unknown) => (Array.isArray(json) && json.length > 0 ? (json as Covered[]) : null);

/** The nodes of the new answer, with the gaps that the old one has between `first` and `join`. There, the new one begins. */
export function joinCoverage(old: Covered[] | null, fresh: Covered[] | null, first: number, join: number) {
  const joined = fresh?.map((one) => {
    const gaps = (old?.find(({ node }) => node === one.node)?.gaps ?? [])
      .filter((gap) => gap.to_unix_ms > first && gap.from_unix_ms < join)
      .map((gap) => ({ ...gap, to_unix_ms: Math.min(gap.to_unix_ms, join) }));
    for (const gap of one.gaps) {
      const last = gaps.at(-1);
      if (last && last.to_unix_ms >= gap.from_unix_ms) last.to_unix_ms = gap.to_unix_ms;
      else gaps.push(gap);
    }
    return { ...one, gaps };
  });
  return joined ?? null;
}
