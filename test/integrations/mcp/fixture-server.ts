/** The tools, resources and prompts that the official conformance tests call: with them the HTTP server is tested for what our own tools do not use. */
import { completable, fromJsonSchema, McpServer, ResourceTemplate } from '@modelcontextprotocol/server';
import * as z from 'zod';

const png = 'iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mP8z8DwHwAFBQIAX8jx0gAAAABJRU5ErkJggg==';
const wav = 'UklGRiYAAABXQVZFZm10IBAAAAABAAEAQB8AAAB9AAACABAAZGF0YQIAAAAAAA==';
const image = { type: 'image' as const, data: png, mimeType: 'image/png' };
const text = (said: string) => ({ type: 'text' as const, text: said });
const resource = (uri: string, mimeType: string, said: string) => {
  return { type: 'resource' as const, resource: { uri, mimeType, text: said } };
};

export function fixtureServer(): McpServer {
  const capabilities = { logging: {}, completions: {}, resources: { subscribe: true } };
  const server = new McpServer({ name: 'fixtures', version: '1' }, { capabilities });
  addTools(server);
  addQuestions(server);
  addResources(server);
  addPrompts(server);
  return server;
}

function addTools(server: McpServer): void {
  const contents = {
    test_simple_text: [text('This is a simple text response for testing.')],
    test_image_content: [image],
    test_audio_content: [{ type: 'audio' as const, data: wav, mimeType: 'audio/wav' }],
    test_embedded_resource: [
      resource('test://embedded-resource', 'text/plain', 'This is an embedded resource content.'),
    ],
    test_multiple_content_types: [
      text('Multiple content types test:'),
      image,
      resource('test://mixed-content-resource', 'application/json', '{"test":"data","value":123}'),
    ],
  };
  for (const [name, content] of Object.entries(contents)) {
    server.registerTool(name, { description: 'gives content' }, () => ({ content }));
  }
  server.registerTool('test_error_handling', { description: 'fails' }, () => {
    throw new Error('This tool intentionally returns an error for testing');
  });
  server.registerTool('test_tool_with_logging', { description: 'logs' }, async ({ mcpReq }) => {
    for (const said of ['started', 'processing data', 'completed']) await mcpReq.log('info', `Tool execution ${said}`);
    return { content: [text('It has logged.')] };
  });
  server.registerTool('test_tool_with_progress', { description: 'reports progress' }, async ({ mcpReq }) => {
    const progressToken = mcpReq._meta?.progressToken;
    for (const progress of progressToken === undefined ? [] : [0, 50, 100]) {
      await mcpReq.notify({ method: 'notifications/progress', params: { progressToken, progress, total: 100 } });
    }
    return { content: [text('It has reported.')] };
  });
  const inputSchema = fromJsonSchema({
    $schema: 'https://json-schema.org/draft/2020-12/schema',
    type: 'object',
    $defs: { address: { type: 'object', properties: { street: { type: 'string' }, city: { type: 'string' } } } },
    properties: { name: { type: 'string' }, address: { $ref: '#/$defs/address' } },
    additionalProperties: false,
  });
  server.registerTool('json_schema_2020_12_tool', { description: 'has a schema', inputSchema }, () => {
    return { content: [text('It has a schema.')] };
  });
}

/** What a tool asks of its client while it runs. */
function addQuestions(server: McpServer): void {
  server.registerTool(
    'test_sampling',
    { description: 'asks the model of the client', inputSchema: z.object({ prompt: z.string() }) },
    async ({ prompt }, { mcpReq }) => {
      const answer = await mcpReq.requestSampling({
        messages: [{ role: 'user', content: text(prompt) }],
        maxTokens: 100,
      });
      return { content: [text(`LLM response: ${JSON.stringify(answer.content)}`)] };
    },
  );
  const word = (description: string) => ({ type: 'string' as const, description });
  server.registerTool(
    'test_elicitation',
    { description: 'asks the user', inputSchema: z.object({ message: z.string() }) },
    async ({ message }, { mcpReq }) => {
      const properties = { username: word("User's response"), email: word("User's email address") };
      const requestedSchema = { type: 'object' as const, properties, required: ['username', 'email'] };
      const answer = await mcpReq.elicitInput({ message, requestedSchema });
      return { content: [text(`User response: ${JSON.stringify(answer)}`)] };
    },
  );
  const option = (value: string, title: string) => ({ const: value, title });
  const questions = {
    test_elicitation_sep1034_defaults: {
      name: { type: 'string' as const, default: 'John Doe' },
      age: { type: 'integer' as const, default: 30 },
      score: { type: 'number' as const, default: 95.5 },
      status: { type: 'string' as const, enum: ['active', 'inactive', 'pending'], default: 'active' },
      verified: { type: 'boolean' as const, default: true },
    },
    test_elicitation_sep1330_enums: {
      untitledSingle: { type: 'string' as const, enum: ['option1', 'option2', 'option3'] },
      titledSingle: { type: 'string' as const, oneOf: [option('value1', 'First'), option('value2', 'Second')] },
      legacyEnum: { type: 'string' as const, enum: ['opt1', 'opt2'], enumNames: ['Option One', 'Option Two'] },
      untitledMulti: { type: 'array' as const, items: { type: 'string' as const, enum: ['option1', 'option2'] } },
      titledMulti: {
        type: 'array' as const,
        items: { anyOf: [option('value1', 'First'), option('value2', 'Second')] },
      },
    },
  };
  for (const [name, properties] of Object.entries(questions)) {
    server.registerTool(name, { description: 'asks the user' }, async ({ mcpReq }) => {
      const requestedSchema = { type: 'object' as const, properties };
      const { action, content } = await mcpReq.elicitInput({ message: 'Please choose', requestedSchema });
      return { content: [text(`Elicitation completed: action=${action}, content=${JSON.stringify(content)}`)] };
    });
  }
}

function addResources(server: McpServer): void {
  const described = { description: 'for tests' };
  const said = 'This is the content of the static text resource.';
  for (const uri of ['test://static-text', 'test://watched-resource']) {
    server.registerResource(uri.slice(7), uri, { ...described, mimeType: 'text/plain' }, () => {
      return { contents: [{ uri, mimeType: 'text/plain', text: said }] };
    });
  }
  server.registerResource('binary', 'test://static-binary', { ...described, mimeType: 'image/png' }, ({ href }) => {
    return { contents: [{ uri: href, mimeType: 'image/png', blob: png }] };
  });
  const template = new ResourceTemplate('test://template/{id}/data', { list: undefined });
  server.registerResource('template', template, described, ({ href }, { id }) => {
    const data = JSON.stringify({ id, templateTest: true, data: `Data for ID: ${id}` });
    return { contents: [{ uri: href, mimeType: 'application/json', text: data }] };
  });
  server.server.setRequestHandler('resources/subscribe', () => ({}));
  server.server.setRequestHandler('resources/unsubscribe', () => ({}));
}

function addPrompts(server: McpServer): void {
  const user = (...contents: (ReturnType<typeof text> | typeof image | ReturnType<typeof resource>)[]) => {
    return { messages: contents.map((content) => ({ role: 'user' as const, content })) };
  };
  const described = { description: 'for tests' };
  server.registerPrompt('test_simple_prompt', described, () => user(text('This is a simple prompt for testing.')));
  server.registerPrompt('test_prompt_with_image', described, () =>
    user(image, text('Please analyze the image above.')),
  );
  const word = completable(z.string(), (begun) => ['paris', 'park'].filter((one) => one.startsWith(begun)));
  server.registerPrompt(
    'test_prompt_with_arguments',
    { ...described, argsSchema: z.object({ arg1: word, arg2: z.string() }) },
    ({ arg1, arg2 }) => user(text(`Prompt with arguments: arg1='${arg1}', arg2='${arg2}'`)),
  );
  server.registerPrompt(
    'test_prompt_with_embedded_resource',
    { ...described, argsSchema: z.object({ resourceUri: z.string() }) },
    ({ resourceUri }) =>
      user(
        resource(resourceUri, 'text/plain', 'Embedded resource content for testing.'),
        text('Please process the embedded resource above.'),
      ),
  );
}
