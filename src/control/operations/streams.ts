/** Operations that list, read and delete durable streams. */

import type { Principal, Viewer } from '../../base/access/access.ts';
import { QuorateError } from '../../base/errors.ts';
import { byteSize } from '../../base/reporting/figures.ts';
import { argument, flag, json, oneOf, option, text, timeout, wholeFrom } from '../field.ts';
import { toJson } from '../json.ts';
import { needs, type Operation, operation } from '../operation.ts';
import * as replies from '../replies.ts';
import { askedByRun, askerField } from '../serving/open-runs.ts';
import { paint, paintState, plural, table } from '../text.ts';
import { collect, lacking, limit, without } from './listing.ts';

const timeoutMs = timeout();
const streamName = argument('<name>', 'the name of the stream', text);

const missing = (name: string): QuorateError =>
  new QuorateError('NOT_FOUND', `There is no stream '${name}'. 'quorate streams' lists them.`, { name });

/** The grant of an agent opens its streams without what the calls of other users have written. */
const viewerOf = (client: Principal | undefined): Viewer => ({
  shows: (name, [subject, part]) =>
    client === undefined ||
    subject === client.subject ||
    client.may({ verb: 'read', resource: 'streams', name, part, caller: 'other' }),
});

export const streams: readonly Operation[] = [
  operation({
    name: 'streams list',
    access: {
      ...needs('read', 'streams', 'prefix'),
      needsFor: needs('read', 'streams', 'name').needs,
      hidden: ['error'],
    },
    reply: replies.list(replies.stream),
    isReading: true,
    summary: 'list the streams, with their states and sizes',
    isDefault: true,
    input: { prefix: argument('[prefix]', 'only names that start with this', text), limit, without, timeoutMs },
    run: (mesh, { limit: most, without: homes, ...options }, { signal, client }) =>
      lacking(homes, (onAbsent) =>
        collect(mesh.streams.list({ ...options, ...viewerOf(client), signal, onAbsent }), {
          limit: most,
          narrowing: 'a prefix',
        }),
      ),
    text(all) {
      if (all.length === 0) return `${paint.dim('No stream was found.')}\n`;
      const rows = all.map(({ name, state, items, bytes }) => [name, paintState(state), `${items}`, byteSize(bytes)]);
      return table(['STREAM', 'STATE', 'ITEMS', 'SIZE'], rows);
    },
  }),
  operation({
    name: 'streams read',
    access: needs('read', 'streams', 'name'),
    reply: replies.streamEntry,
    isReading: true,
    summary: 'print the entries of a stream with their offsets',
    input: {
      name: streamName,
      after: option('--after <offset>', 'start after this offset', text),
      from: option(
        '--from <where>',
        "where to begin without --after: 'start' (default), 'oldest' to include abandoned attempts, or 'now'",
        oneOf('start', 'oldest', 'now'),
      ),
      follow: option('--follow', 'also wait for new entries, until the stream ends or Ctrl-C', flag),
    },
    async *run(mesh, { name, after, from, follow = false }, { signal, client }) {
      const stream = mesh.streams.get(name);
      const options = { ...viewerOf(client), signal };
      let isEmpty = !follow;
      for await (const entry of stream.read({ after, from, live: follow, ...options })) {
        isEmpty = false;
        yield entry;
      }
      // Asked afterwards, because the stream may be deleted just before it is read.
      if (isEmpty && (await stream.info(options)) === undefined) throw missing(name);
    },
    resume: { field: 'after', offsetOf: ({ offset }) => offset },
    text: ({ type, offset, value }) => `${paint.dim(offset)} ${type === 'item' ? toJson(value) : `(${type})`}\n`,
  }),
  operation({
    name: 'streams info',
    access: { ...needs('read', 'streams', 'name'), hidden: ['readers', 'error'] },
    reply: replies.streamInfo,
    isReading: true,
    summary: 'read the state, size and readers of a stream',
    input: { name: streamName, timeoutMs },
    async run(mesh, { name, ...options }, { signal, client }) {
      const info = await mesh.streams.get(name).info({ ...options, ...viewerOf(client), signal });
      if (info === undefined) throw missing(name);
      return info;
    },
  }),
  operation({
    name: 'streams subscriptions',
    // The ids of subscribers may name other users.
    access: needs('manage', 'streams', 'prefix'),
    reply: replies.list(replies.topicSubscription),
    isReading: true,
    summary: 'list the agents that subscribe to topics, and how far each is behind',
    input: { prefix: argument('[prefix]', 'only topics that start with this', text), limit, without, timeoutMs },
    run: (mesh, { limit: most, without: homes, ...options }, { signal }) =>
      lacking(homes, (onAbsent) =>
        collect(mesh.streams.subscriptions({ ...options, signal, onAbsent }), { limit: most, narrowing: 'a prefix' }),
      ),
    text(all) {
      if (all.length === 0) return `${paint.dim('No subscription was found.')}\n`;
      const rows = all.map(({ topic, agent, action, lag, missed }) => [topic, agent, action, `${lag}`, `${missed}`]);
      return table(['TOPIC', 'AGENT', 'ACTION', 'LAG', 'MISSED'], rows);
    },
  }),
  operation({
    name: 'streams append',
    access: {
      help: '`write` on `streams` for `name`, or `manage` if `keepMs` or `keepBytes` is given',
      needs: ({ name, keepMs, keepBytes }) => [
        { verb: (keepMs ?? keepBytes) ? 'manage' : 'write', resource: 'streams', name },
      ],
    },
    reply: replies.offset,
    summary: 'add an item to a topic, which is created if it does not exist',
    input: {
      name: streamName,
      value: argument('<value>', 'JSON, or plain text', json),
      keepMs: option('--keep <ms>', 'how long the topic keeps each item (default: 7 days)', wholeFrom(1)),
      keepBytes: option('--keep-bytes <n>', 'the oldest items are removed beyond this size', wholeFrom(1)),
      askedBy: askerField,
    },
    run: async (mesh, { name, value, askedBy, ...retention }, { client }) => ({
      offset: await askedByRun(askedBy, client, () =>
        mesh.streams.get(name, retention).append(value, { subject: client?.subject }),
      ),
    }),
  }),
  operation({
    name: 'streams delete',
    access: needs('manage', 'streams', 'name'),
    reply: replies.deleted,
    summary: 'delete a stream, with the positions of its readers',
    input: {
      name: argument('[name]', 'the name of the stream', text),
      prefix: option('--prefix <text>', 'all streams whose names start with this', text),
      reader: option('--reader <name>', 'delete only the position of this named reader, and keep the stream', text),
      timeoutMs,
    },
    check({ name, prefix, reader }) {
      if ((name === undefined) === (prefix === undefined))
        throw new QuorateError('INVALID_ARGUMENT', 'Give either the name of a stream, or --prefix.');
      if (name === undefined && reader !== undefined)
        throw new QuorateError('INVALID_ARGUMENT', 'With --reader, give the name of one stream.');
    },
    async run({ streams: all }, { name, prefix = '', reader, ...options }, { signal }) {
      if (name === undefined) return { deleted: await all.deleteAll(prefix, { ...options, signal }) };
      if (reader !== undefined) {
        if (await all.get(name).deleteReader(reader, { ...options, signal })) return { deleted: 1 };
        const text = `The stream '${name}' has no reader '${reader}'. 'quorate streams info' lists them.`;
        throw new QuorateError('NOT_FOUND', text, { name, reader });
      }
      if (await all.get(name).delete({ ...options, signal })) return { deleted: 1 };
      throw missing(name);
    },
    text: ({ deleted }, _, { reader }) => `${plural(deleted, reader === undefined ? 'stream' : 'reader')} deleted\n`,
  }),
];
