/**
 * Reads the files of a chat, on a server or in a page. A file is the one item of a stream of its chat. So a grant to
 * read the chat covers the file, and it is deleted with the chat. Messages have the stream's name in a URL.
 */
import type { UIMessage } from 'ai';
import type { ClientStream } from '../../../client.ts';
import type { View } from './following.ts';

export interface StoredFile {
  readonly mediaType: string;
  readonly bytes: Uint8Array<ArrayBuffer>;
}

export interface FileSource {
  get<T>(name: string): Pick<ClientStream<T>, 'items'>;
}

const scheme = 'quorate:';

export const referenceTo = (stream: string): string => scheme + stream;
const chatIn = (url: string): string | undefined => /^quorate:(.{1,400})\/file-[0-9a-f]{32}$/s.exec(url)?.[1];
export const isReference = (url: string): boolean => chatIn(url) !== undefined;
export const isFileOf = (chat: string, url: string): boolean => chatIn(url) === chat;

/** Any other type, such as HTML or SVG, could run a user's script with the rights of the page. */
export const safeTypeOf = (mediaType: string): string =>
  /^(image\/(png|jpeg|gif|webp|avif|heic)|(audio|video)\/(mpeg|mp4|ogg|wav|webm))$/.test(mediaType)
    ? mediaType
    : 'application/octet-stream';

export async function loadFile(
  streams: FileSource,
  url: string,
  signal?: AbortSignal,
): Promise<StoredFile | undefined> {
  for await (const { value } of streams.get<StoredFile>(url.slice(scheme.length)).items({ live: false, signal }))
    return value;
  return undefined;
}

/** Takes the parts of a message, or its chunks. A file that is gone keeps its reference. */
export async function withDataUrls<Part extends { readonly type: string }>(
  streams: FileSource,
  parts: readonly Part[],
): Promise<Part[]> {
  const loaded: Part[] = [];
  for (const part of parts) {
    const url = part.type === 'file' && 'url' in part ? String(part.url) : '';
    const file = isReference(url) ? await loadFile(streams, url) : undefined;
    loaded.push(file === undefined ? part : { ...part, url: `data:${file.mediaType};base64,${file.bytes.toBase64()}` });
  }
  return loaded;
}

/** Loads one file at a time, because all of them may be more than a reply can hold. */
export async function asWanted(streams: FileSource, { wantsDataUrls, ...view }: View): Promise<View> {
  if (wantsDataUrls !== true) return view;
  const messages: UIMessage[] = [];
  for (const message of view.messages) messages.push({ ...message, parts: await withDataUrls(streams, message.parts) });
  return {
    ...view,
    messages,
    answer: Array.isArray(view.answer) ? await withDataUrls(streams, view.answer) : view.answer,
  };
}
