/** Atoms over the coordination machine: each call is one command or one query. */

import * as v from 'valibot';
import { checkCall, wholeFrom } from '../../../../base/checks/arguments.ts';
import { encodeLarge } from '../../../../base/encoding/codec.ts';
import type { ErrorData } from '../../../../base/errors.ts';
import type { Value } from '../../../../base/value.ts';
import type { Answer } from '../../../store/declare.ts';
import { integer, maxNameLength } from '../../../store/declare.ts';
import type { ForSubject, OrderingOptions } from '../../../store/options.ts';
import {
  type CommandClient,
  checkNames,
  orderingOptions,
  parseReply,
  readArguments,
  readOptions,
  type Sent,
  type Store,
  signalArguments,
  subjectOption,
  workFields,
} from '../../../store/store.ts';
import type { Atoms, StrongMap } from './atoms.ts';
import { MapReader } from './map-reader.ts';
import { conflictSchema, maxPageEntries, pageSchema } from './map-reducer.ts';
import { watchMap } from './map-watch.ts';
import { maxReserved } from './number-reducers.ts';
import { accepted, refusalError } from './refusals.ts';

const keyText = `must be text of at most ${maxNameLength} well-formed characters`;
const key = v.pipe(
  v.string(keyText),
  v.maxLength(maxNameLength, keyText),
  v.check((given) => given.isWellFormed(), keyText),
);
const prefix = v.optional(key, '');
/** The version that a write expects; 0 means that there must be no entry. */
const version = wholeFrom(0, Number.MAX_SAFE_INTEGER);

const nextArguments = v.object({ count: v.optional(wholeFrom(1, maxReserved), 1), ...orderingOptions });
const addArguments = v.object({
  amount: wholeFrom(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
  ...subjectOption,
  ...orderingOptions,
});
const getArguments = v.object({ key, ...readOptions });
const writeArguments = v.object({ key, ifVersion: v.optional(version), ...orderingOptions });
const setArguments = v.object({ ...writeArguments.entries, ...subjectOption });
const compareArguments = v.object({ key, expectedVersion: version, ...subjectOption, ...orderingOptions });
const entriesArguments = v.object({
  prefix,
  after: v.optional(key),
  limit: v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER)),
  largeValues: v.optional(v.boolean('must be true or false')),
  ...readOptions,
});
const watchArguments = v.object({
  key: v.optional(key),
  prefix,
  seen: v.optional(v.map(key, version)),
  ...signalArguments.entries,
});

export function atomsOver({ client }: Store): Atoms {
  return {
    sequence(name) {
      checkNames({ name });
      return {
        name,
        async next(given) {
          const { count, ...options } = checkCall('sequence.next', nextArguments, given);
          return number(await client.submit({ kind: 'sequence.next', name, count }, options), `Sequence '${name}'`);
        },
      };
    },
    counter(name) {
      checkNames({ name });
      return {
        name,
        async add(amount, options) {
          checkCall('counter.add', addArguments, options, { amount });
          const command = { kind: 'counter.add', name, amount, ...workFields(options?.subject) };
          return number(await client.submit(command, options), `Counter '${name}'`);
        },
        async get(options) {
          checkCall('counter.get', readArguments, options);
          return number(await client.query({ kind: 'counter.value', name }, options), `Counter '${name}'`);
        },
        async delete(options) {
          checkCall('counter.delete', v.object(orderingOptions), options);
          return parseReply(v.boolean(), accepted(await client.submit({ kind: 'counter.delete', name }, options)));
        },
      };
    },
    map(name) {
      checkNames({ name });
      return mapOver(client, name);
    },
  };
}

function number(answer: Answer, whose: string): number {
  const tooFar = ({ limit }: ErrorData) =>
    limit === undefined
      ? `${whose} was not changed: the result would exceed the safe integers (±(2^53 − 1)).`
      : undefined;
  return parseReply(integer, accepted(answer, { LIMIT_EXCEEDED: tooFar }));
}

export function mapOver<V>(client: CommandClient, name: string): StrongMap<V> {
  const reader = new MapReader<V>(client, name);
  // Writes of one key keep their order, although a large value is uploaded first.
  const submit = (command: Sent & { key: string }, options: OrderingOptions | undefined) =>
    client.submit(command, { ...options, lane: `map ${name} ${command.key}` });
  const submitSet = (of: string, value: V, ifVersion: number | undefined, options?: OrderingOptions & ForSubject) => {
    const bytes = encodeLarge('A map entry', value);
    const more = { ...conditionOf(ifVersion), ...workFields(options?.subject) };
    return submit({ kind: 'map.set', name, key: of, value: bytes, ...more }, options);
  };
  return {
    name,
    async get(of, options) {
      checkCall('map.get', getArguments, options, { key: of });
      return reader.get(of, options);
    },
    async set(of, value, options) {
      const { ifVersion } = checkCall('map.set', setArguments, options, { key: of });
      return { version: parseReply(integer, written(await submitSet(of, value, ifVersion, options))) };
    },
    async compareAndSet(of, expectedVersion, value, options) {
      checkCall('map.compareAndSet', compareArguments, options, { key: of, expectedVersion });
      const answer = await submitSet(of, value, expectedVersion, options);
      if (answer.ok || answer.code !== 'CONFLICT') {
        return { ok: true, version: parseReply(integer, written(answer)) };
      }
      const { actual, value: bytes } = parseReply(conflictSchema, answer.data);
      const present = bytes && (await reader.loaded(of, [bytes, actual], options));
      return { ok: false, version: present?.version ?? 0, value: present?.value };
    },
    async delete(of, given) {
      const { ifVersion, ...options } = checkCall('map.delete', writeArguments, given, { key: of });
      const command = { kind: 'map.delete', name, ...conditionOf(ifVersion), key: of };
      return written(await submit(command, options)) === true;
    },
    entries(given) {
      const {
        prefix,
        after,
        limit = Number.POSITIVE_INFINITY,
        ...options
      } = checkCall('map.entries', entriesArguments, given);
      const range = { prefix, ...(after !== undefined && { after }), limit: Math.min(limit, maxPageEntries) };
      const pages = client.pages({ kind: 'map.page', name, ...range }, pageSchema, ({ next }) => next, options);
      return reader.entriesOf(pages, options, limit);
    },
    watch(options) {
      const { key: of, prefix: from, seen, signal } = checkCall('map.watch', watchArguments, options);
      return watchMap<V>({ client, map: name, prefix: of ?? from, exact: of !== undefined, seen, signal });
    },
  };
}

function written(answer: Answer): Value {
  if (answer.ok || answer.code !== 'CONFLICT') return accepted(answer);
  const { key, expected, actual } = answer.data;
  throw refusalError({ code: 'CONFLICT', data: { key, expected, actual } }, { CONFLICT: conflictMessage });
}

const conflictMessage = ({ key, actual, expected }: ErrorData): string =>
  `Key '${key}' is at version ${actual}, not ${expected}: it was changed meanwhile. Read it again before you retry.`;

const conditionOf = (ifVersion: number | undefined): { readonly ifVersion?: number } =>
  ifVersion === undefined ? {} : { ifVersion };
