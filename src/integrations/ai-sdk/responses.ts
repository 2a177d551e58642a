/** What the responses of all chats share. */
import { createUIMessageStreamResponse, type UIMessageChunk } from 'ai';
import { readableOf, type Source } from './reading.ts';

/** Proxies close a connection that is silent for longer, as during a slow tool or a takeover. */
export const keepAliveMs = 15_000;

export const responseOf = (source: Source<UIMessageChunk>): Response =>
  createUIMessageStreamResponse({ stream: readableOf(source), keepAliveMs });
