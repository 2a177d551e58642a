/** Fails when LangGraph declares a member that the adapters have not decided on. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { MeshSaver, MeshStore } from '../../../src/langgraph.ts';

const dist = join(
  dirname(createRequire(import.meta.url).resolve('@langchain/langgraph-checkpoint/package.json')),
  'dist',
);

/** Reads the declarations, because abstract and optional members do not exist at run time. */
function membersOf(file: string, name: string): string[] {
  const declarations = readFileSync(join(dist, file), 'utf8');
  const [body = ''] =
    new RegExp(`^(declare abstract class|interface|type) ${name}\\b.*?^}`, 'ms').exec(declarations) ?? [];
  const members = body.matchAll(/^ {2}(?:(?:abstract|readonly|protected|static|get|set) )*([\w$]+|\[.+?\])/gm);
  return [...new Set(Array.from(members, ([, member]) => member as string))].sort();
}

it.each([
  {
    base: 'BaseCheckpointSaver',
    file: 'base.d.ts',
    adapter: MeshSaver,
    own: ['constructor', 'getTuple', 'list', 'put', 'putWrites', 'deleteThread', 'getDeltaChannelHistory'],
    inherited: ['serde', 'toJSON', 'get', 'getNextVersion'],
  },
  {
    base: 'BaseStore',
    file: 'store/base.d.ts',
    adapter: MeshStore,
    own: ['batch'],
    inherited: ['get', 'search', 'put', 'delete', 'listNamespaces', 'start', 'stop'],
  },
])('implements or inherits each member of $base', ({ base, file, adapter, own, inherited }) => {
  expect(membersOf(file, base)).toEqual([...own, ...inherited].sort());
  expect([...own, ...inherited].filter((member) => Object.hasOwn(adapter.prototype, member))).toEqual(own);
});

it.each([
  ['base.d.ts', 'CheckpointTuple', 'checkpoint config metadata parentConfig pendingWrites'],
  ['base.d.ts', 'CheckpointListOptions', 'before filter limit'],
  ['store/base.d.ts', 'Item', 'createdAt key namespace updatedAt value'],
  ['store/base.d.ts', 'GetOperation', 'key namespace'],
  ['store/base.d.ts', 'PutOperation', 'index key namespace value'],
  ['store/base.d.ts', 'SearchOperation', 'filter limit namespacePrefix offset query'],
  ['store/base.d.ts', 'ListNamespacesOperation', 'limit matchConditions maxDepth offset'],
  ['store/base.d.ts', 'IndexConfig', 'dims embeddings fields'],
])('knows each field in %s of %s', (file, name, fields) => {
  expect(membersOf(file, name).join(' ')).toBe(fields);
});
