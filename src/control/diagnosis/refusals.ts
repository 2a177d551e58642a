/** Explains the input that a node has refused. It accuses a peer only of what no honest peer sends. */
import { type Finding, ok, warn } from '../../base/reporting/finding.ts';
import type { Mesh } from '../../node/mesh.ts';
import { ago } from '../text.ts';

type Refusals = Pick<ReturnType<Mesh['status']>, 'refused' | 'lastRefused'>;

const check = 'refused';

/** The advice for a rejected node, by error code. */
const adviceOnJoining: Readonly<Record<string, string>> = {
  WRONG_NETWORK_KEY: 'If it belongs here, start it with the key of this node (--network-key-file, or networkKey).',
  WRONG_MESH: 'If it belongs here, start it with the mesh name of this node (--mesh).',
  WRONG_VERSION:
    'Upgrade the older node. If the two cannot share a mesh, stop all nodes, upgrade them, and start them again (docs/operations/upgrading.md).',
  NOT_ALLOWED: 'If it belongs here, add its id to --allow on all nodes. An excluded node needs a new data directory.',
  IDENTITY_IN_USE: 'Two processes use the same node key. Stop one of them, or give it its own data directory.',
};

/** What a healthy mesh causes while validators or machines change, or under load. The sender tries again, or has no need to. */
const ordinary =
  /^agreement: (unknown-epoch|not-a-member|overloaded)$|^refused: rate$|^replication: too many exchanges$|(more than its share|looked at later|dialler hung up\))$/;

/** The advice for other reasons. The first match counts. */
const advice: readonly (readonly [reason: RegExp, advice: string])[] = [
  [
    /^refused: authors$/,
    'The mesh has had more nodes than `registry.maxNodes` allows: raise it on all nodes, or stop nodes.',
  ],
  [/^refused: version$/, 'A node runs another version of quorate. Upgrade the older ones.'],
  [/^refused: not allowed$/, 'Other nodes allow a member that this one does not. Give all nodes the same --allow.'],
  [/^refused: (feed|total) /, 'The shared state has reached a limit. docs/protocol/sync.md says what grows.'],
  [
    /^agreement: (foreign-request|this group gives way)|^coordination: another group$/,
    "A node follows, or has followed, another group of validators. Compare 'quorate validators' on the nodes.",
  ],
  [/^ownFeedConflict$|by another process$/, adviceOnJoining['IDENTITY_IN_USE'] as string],
  [
    /^(a connection|disconnected: |more than \d+ channels)/,
    'An overloaded or restarting node causes this, and so does a port scan. If it goes on, check the network.',
  ],
  [
    /^agreement: (too-large|malformed|impersonation|bad-)|^(banned|gossip|membership|messaging): |^(invalid|proof|quarantined)$|(malformed entry|: violation)$|: frame | hello/,
    'A peer sends data that is not valid; docs/contributing/threat-model.md describes what a malicious peer can do.',
  ],
];
const otherwise = "If the number keeps rising, see the log and the 'refused' event of this node.";

/** How long a rejection counts as recent. A rejected node retries every few seconds, or every minute. */
const latelyMs = 300_000;

/** Reports the nodes that were not allowed to join, followed by other rejected input, with one finding per advice. */
export function checkRefusals({ refused: counts, lastRefused }: Refusals): Finding[] {
  const codeOf = (reason: string): string => reason.split(':', 1)[0] as string;
  const isRecent = (at: number): boolean => Date.now() - at < latelyMs;
  const joining = lastRefused.filter(({ reason, at }) => codeOf(reason) in adviceOnJoining && isRecent(at));
  const stranded = joining.map(({ reason, from = 'somebody', times, at }) =>
    warn(
      check,
      `${from} was refused ${times}×, last ${ago(at, Date.now())} ago: ${reason}`,
      adviceOnJoining[codeOf(reason)] as string,
    ),
  );
  // The latest entry comes last. The counters of feeds and validators have no timestamp.
  const times = new Map(lastRefused.map(({ reason, at }) => [reason, at]));
  const others = Object.entries(counts).flatMap(([reason, count]) => {
    const at = times.get(reason);
    if (count === 0 || codeOf(reason) in adviceOnJoining || (at !== undefined && !isRecent(at))) return [];
    return [{ reason, told: `${reason} ${count}×${at === undefined ? '' : `, last ${ago(at, Date.now())} ago`}` }];
  });
  const byAdvice = [...Map.groupBy(others, ({ reason }) => adviceOn(reason))].map(([todo, refused]) => {
    const listed = refused.map(({ told }) => told).join('; ');
    if (todo === undefined) return ok(check, `normal under load, or while validators change: ${listed}`);
    return warn(check, `refused from outside: ${listed}`, todo);
  });
  const all = [...stranded, ...byAdvice];
  return all.length > 0 ? all : [ok(check, 'no nodes or messages were refused recently')];
}

function adviceOn(reason: string): string | undefined {
  if (ordinary.test(reason)) return undefined;
  return advice.find(([pattern]) => pattern.test(reason))?.[1] ?? otherwise;
}
