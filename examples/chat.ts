// A chat whose answer survives `kill -9`. This does unattended what you can do in a browser: see chat/README.md.
import assert from 'node:assert/strict';
import type { UIMessageChunk } from 'ai';
import { connect } from 'quorate/client';
import { chatTransport } from 'quorate/react';
import { startHosts } from './chat/hosts.ts';
import { story } from './chat/model.ts';

await using hosts = await startHosts();
const token = async () => (await fetch(`${hosts.url}token`, { headers: { cookie: 'demo-user=ada' } })).text();
using client = connect(hosts.url, { token });

const text = 'Who keeps the light?';
const messages = [{ id: crypto.randomUUID(), role: 'user', parts: [{ type: 'text', text }] }];
console.log(`> ${text}`);
const chunks: AsyncIterable<UIMessageChunk> = await chatTransport(client, 'chat', 'ada').sendMessages({ messages });

let answer = '';
let writer: number | undefined;
let isKilled = false;
for await (const chunk of chunks) {
  if (chunk.type === 'error') throw new Error(chunk.errorText);
  if (chunk.type === 'message-metadata') writer = (chunk.messageMetadata as { pid: number }).pid;
  if (chunk.type === 'reset-step') {
    console.log('[Another process begins again.]');
    answer = '';
  }
  if (chunk.type !== 'text-delta') continue;
  process.stdout.write(chunk.delta);
  answer += chunk.delta;
  if (!isKilled && writer !== undefined && answer.length > 40) {
    console.log(`\n[kill -9 ${writer}]`);
    isKilled = process.kill(writer, 'SIGKILL');
  }
}

assert.ok(isKilled && answer.endsWith(story) && answer.lastIndexOf('You ask “') === 0);
await assert.rejects(chatTransport(client, 'chat', 'bob').sendMessages({ messages }), { code: 'NOT_PERMITTED' });
console.log("\n[The answer is whole. Ada's token does not open Bob's chat.]");
