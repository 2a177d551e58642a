/** Shared documents, for programs that have Yjs. Its updates may be repeated, so no request needs a record. */
import { createHash, randomUUID } from 'node:crypto';
import * as v from 'valibot';
import { DocumentRoom } from '../../base/access/document-room.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Mesh } from '../../node/mesh.ts';
import { argument, type Kind, option, parseJson, text, wholeFrom } from '../field.ts';
import { needs, type Operation, operation } from '../operation.ts';
import * as replies from '../replies.ts';

const bytes: Kind<Uint8Array> = {
  schema: v.custom<Uint8Array>((given) => given instanceof Uint8Array, 'must be {"$bytes": base64}'),
  parse: parseJson,
  jsonSchema: { type: 'object', required: ['$bytes'], properties: { $bytes: { type: 'string' } } },
};
const sentBytes = v.optional(v.object({ $bytes: replies.text }));

const name = argument('<name>', 'the name of the document', text);
const generation = option(
  '--generation <n>',
  'the generation from an earlier watch; the request fails if the document was deleted since',
  wholeFrom(0),
);

/** The open watches of this process. */
const visits = new Map<string, Awaited<ReturnType<Mesh['documents']['visit']>>>();
const keyOf = (...parts: readonly (string | undefined)[]): string => JSON.stringify(parts);

/** Under this name a client adds to counters. It has the node in it, because sites may use the same subject apart. */
const writerOf = (mesh: Mesh, subject: string | undefined): string =>
  createHash('sha256').update(keyOf(mesh.id, subject)).digest('base64url').slice(0, 16);

const watch = operation({
  name: 'documents watch',
  summary: 'follow the content and presence of a document',
  access: needs('read', 'documents', 'name'),
  input: { name, generation, vector: option('--vector <bytes>', 'the Yjs state vector of your copy', bytes) },
  reply: v.object({
    update: sentBytes,
    awareness: sentBytes,
    start: v.optional(
      v.object({
        visit: replies.text,
        generation: replies.whole,
        vector: sentBytes,
        canWrite: replies.yes,
        writer: replies.text,
      }),
    ),
  }),
  isReading: true,
  isEndless: true,
  async *run(mesh, { name, generation, vector }, { client, signal }) {
    using visit = await mesh.documents.visit(name, { subject: client?.subject ?? '', generation, signal });
    visit.follow(vector);
    const id = randomUUID();
    const key = keyOf(client?.subject, name, id);
    const canWrite = client?.may({ verb: 'write', resource: 'documents', name }) ?? true;
    const writer = writerOf(mesh, client?.subject);
    visits.set(key, visit);
    try {
      for (;;) {
        const { isAnswer, ...news } = await visit.next();
        yield isAnswer
          ? { ...news, start: { visit: id, generation: visit.generation, vector: visit.vector(), canWrite, writer } }
          : news;
      }
    } finally {
      visits.delete(key);
    }
  },
});

const edit = operation({
  name: 'documents edit',
  summary: 'apply a Yjs update, and wait until it is saved',
  access: needs('write', 'documents', 'name'),
  input: { name, update: argument('<update>', 'a Yjs update (V1)', bytes), generation },
  reply: v.object({ generation: replies.whole }),
  repeatable: (input) => input,
  async run(mesh, { name, generation, update }, { client, signal }) {
    using visit = await mesh.documents.visit(name, { subject: client?.subject ?? '', generation, signal });
    const room = new DocumentRoom(mesh.access.gate, client, name);
    await room.read();
    room.take(update);
    visit.edit(update);
    await visit.saved();
    return { generation: visit.generation };
  },
});

const present = operation({
  name: 'documents present',
  summary: 'show your presence while a watch is open',
  access: needs('read', 'documents', 'name'),
  input: {
    name,
    visit: argument('<visit>', 'the visit id from a watch that is open on this node', text),
    awareness: argument('<awareness>', 'an awareness update of y-protocols', bytes),
  },
  reply: replies.nothing,
  repeatable: (input) => input,
  async run(_, { name, visit: id, awareness }, { client }) {
    const visit = visits.get(keyOf(client?.subject, name, id));
    if (visit === undefined) throw new QuorateError('NOT_FOUND', 'That watch is not open on this node. Watch again.');
    visit.present(awareness);
  },
});

export const documents: readonly Operation[] = [watch, edit, present];
