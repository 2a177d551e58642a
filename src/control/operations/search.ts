/** Finds agents by criteria, awake or asleep, and wakes none. */

import * as v from 'valibot';
import { homesInWords } from '../../base/absent-homes.ts';
import type { Mesh } from '../../node/mesh.ts';
import { argument, criteria, option, text, timeout, wholeFrom } from '../field.ts';
import { toJson } from '../json.ts';
import { operation, type Reader } from '../operation.ts';
import * as replies from '../replies.ts';
import { quote } from '../shell/join-line.ts';
import { paint, table } from '../text.ts';

const maybeText = v.optional(replies.text);
export const foundAgent = {
  id: replies.text,
  kind: maybeText,
  node: v.optional(v.pipe(replies.text, v.description('Absent while the agent sleeps.'))),
  zone: replies.text,
  capabilities: replies.list(replies.text),
  version: maybeText,
  custom: v.record(replies.text, v.any()),
};
const page = v.object({
  agents: replies.list(v.object(foundAgent)),
  next: v.optional(v.pipe(replies.text, v.description('Set if more agents may match: pass it as `after`.'))),
  indexing: v.pipe(replies.list(replies.text), v.description('The kinds whose new metadata is still being indexed.')),
  absent: v.optional(
    v.pipe(replies.list(replies.text), v.description('Set if homes did not answer. The page lacks their agents.')),
  ),
});

/** One text may hold all terms, as in the dashboard's search field. */
const criteriaOrText: typeof criteria = {
  ...criteria,
  schema: v.pipe(
    v.unknown(),
    v.transform((given) => {
      if (typeof given !== 'string') return given;
      return criteria.parse(...(/^\s*[[{]/.test(given) ? [given] : given.trim().split(/\s+/)));
    }),
    criteria.schema,
  ),
};

export const search = operation({
  name: 'agents search',
  help: `
The metadata of an agent is below 'custom'.

  quorate agents search capabilities=review custom.language=ts`,
  // Filtering a page would not do, because `next` may name an agent of another subject. No grant of one id meets both.
  access: {
    needs: ({ prefix = '' }) => [
      { verb: 'read', resource: 'agents', name: prefix },
      { verb: 'read', resource: 'agents', name: `${prefix}*` },
    ],
    help: '`read` on all `agents` that begin with `prefix`',
  },
  reply: page,
  isReading: true,
  summary: 'find agents by criteria, also sleeping ones, without waking them',
  input: {
    where: argument(
      '[terms...]',
      'criteria: capabilities=review custom.language=ts, or one JSON object',
      criteriaOrText,
    ),
    prefix: option('--prefix <text>', 'only ids that start with this', text),
    home: option('--home <name>', 'only agents that live in this home', text),
    after: option('--after <id>', 'only ids after this one, for the next page', text),
    limit: option('--limit <n>', 'maximum number of agents (default 100, at most 1000)', wholeFrom(1)),
    timeoutMs: timeout(),
  },
  run: ({ agents }, { where, ...options }, { signal }) => agents.find(where, { ...options, signal }),
  text({ agents, next, indexing, absent }, reader) {
    const notes = [
      agents.length === 0 && (next ?? absent) === undefined && 'No agent matches.',
      absent !== undefined && `The validators of ${homesInWords(absent)} did not answer, so agents may be missing.`,
      next !== undefined && `More agents may match. For the next page, add: --after ${quote(next)}`,
      ...indexing.map((kind) => `The metadata of '${kind}' is still being indexed, so its agents may be missing.`),
    ];
    const listed = agents.length === 0 ? '' : describeAgents(agents, reader);
    return listed + notes.flatMap((note) => (note ? [`${paint.dim(note)}\n`] : [])).join('');
  },
  outcome({ agents, next, absent }) {
    if (absent !== undefined) return 'failure';
    return agents.length === 0 && next === undefined ? 'noMatch' : undefined;
  },
});

type Found = Awaited<ReturnType<Mesh['agents']['find']>>;

export function describeAgents(agents: Found['agents'], { nameOf }: Reader): string {
  const rows = agents.map(({ id, capabilities, zone, node, custom }) => [
    paint.bold(id),
    capabilities.join(','),
    zone,
    node === undefined ? paint.dim('asleep') : nameOf(node),
    Object.entries(custom)
      .map(([name, value]) => `${name}=${toJson(value)}`)
      .join(' '),
  ]);
  return table(['AGENT', 'CAPABILITIES', 'ZONE', 'NODE', 'CUSTOM'], rows);
}
