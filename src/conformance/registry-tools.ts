/** Cases for method descriptions, and for agents as tools of an LLM. */
import assert from 'node:assert/strict';
import type { StandardJSONSchemaV1, StandardSchemaV1 } from '@standard-schema/spec';
import { handler, type RegistryCases } from './registry-subject.ts';
import { failure, wrongFields } from './suite.ts';

/** Returns a schema that accepts everything and converts to the given JSON Schema. */
const schemaWith = (json: () => Record<string, unknown>): StandardSchemaV1 & StandardJSONSchemaV1 => ({
  '~standard': {
    version: 1,
    vendor: 'conformance',
    validate: (value) => ({ value }),
    jsonSchema: { input: json, output: json },
  },
});
const question = { type: 'object', properties: { question: { type: 'string' } }, required: ['question'] };
const input = schemaWith(() => ({ $schema: 'https://json-schema.org/draft/2020-12/schema', ...question }));
const researcher = { ask: handler, stop: handler };

export const toolCases: RegistryCases = {
  'a record holds method descriptions and the JSON Schema of their input': async ({ registry }) => {
    const methods = { ask: { description: 'Answers one question', input }, stop: { description: 'Stops' } };
    const ada = await registry.register('ada', researcher, { description: 'Reads sources', methods });
    const asked = { description: 'Answers one question', inputSchema: question };
    assert.equal(ada.record.description, 'Reads sources');
    assert.deepEqual(registry.lookup('ada')?.methods, { ask: asked, stop: { description: 'Stops' } });
    await ada.update({ methods: { ask: { input, inputSchema: { type: 'object' } } } });
    assert.deepEqual(registry.lookup('ada')?.methods, { ask: { inputSchema: { type: 'object' } } });
    await registry.register('function', handler, { input });
    assert.deepEqual(registry.lookup('function')?.inputSchema, question);
  },

  'errors name the invalid parts of method descriptions': async ({ registry }) => {
    const broken = schemaWith(() => {
      throw new Error('no word for it');
    });
    const methods = { aks: {}, ask: { input: {}, inputs: 1 }, stop: { input: broken } } as never;
    const wrong = await failure('INVALID_METADATA', () => registry.register('ada', researcher, { methods }));
    assert.deepEqual(wrongFields(wrong), ['methods.ask.input', 'methods.ask.inputs']);
    const names = await failure('INVALID_METADATA', () =>
      registry.register('ada', researcher, { input, methods: { aks: {}, stop: { input: broken } } }),
    );
    assert.deepEqual(wrongFields(names), ['input', 'methods.aks', 'methods.stop.input']);
    assert.match(names.message, /Did you mean 'ask'/);
    const none = await failure('INVALID_ARGUMENT', () =>
      registry.register('ada', null as never, { methods: { ask: {} } }),
    );
    assert.deepEqual(wrongFields(none), ['handler']);
    const large = { ask: { inputSchema: { description: 'x'.repeat(20_000) } } };
    const { message } = await failure('INVALID_METADATA', () =>
      registry.register('ada', researcher, { methods: large }),
    );
    assert.match(message, /methods has 20\d\d\d bytes as JSON, and 16384 is the limit/);
    assert.equal(registry.count(), 0);
  },

  'agents that describe their methods are listed as tools': async ({ registry }) => {
    const methods = { ask: { description: 'Answers', input }, stop: { description: 'Stops' } };
    await registry.register('ada', researcher, { kind: 'team', description: 'Reads', methods });
    await registry.register('short', handler, { kind: 'team', description: 'Shortens', input });
    await registry.register('text', handler, { kind: 'team', inputSchema: { type: 'string' } });
    await registry.register('silent', researcher, { kind: 'team' });
    await registry.register('other', handler, { input });
    const nothing = { type: 'object' };
    assert.deepEqual(registry.tools({ kind: 'team' }), [
      { name: 'ada_ask', description: 'Reads\nAnswers', inputSchema: question, agent: 'ada', method: 'ask' },
      { name: 'ada_stop', description: 'Reads\nStops', inputSchema: nothing, agent: 'ada', method: 'stop' },
      { name: 'short', description: 'Shortens', inputSchema: question, agent: 'short', method: '' },
    ]);
    assert.equal(registry.tools({ kind: 'team' }, { limit: 1 }).length, 2);
  },
};
