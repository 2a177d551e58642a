/** Stores the files of a chat under their hashes, so that runs and messages have only references. */
import { hash } from 'node:crypto';
import type { UIMessage } from 'ai';
import { isOneOf, whenSettled } from '../../../base/catching.ts';
import type { AgentContext, Stream } from '../../../index.ts';
import {
  type FileSource,
  isFileOf,
  isReference,
  loadFile,
  referenceTo,
  type StoredFile,
  safeTypeOf,
} from './file-references.ts';
import { refusal } from './requests.ts';

type Part = UIMessage['parts'][number];

const isInline = (part: Part): part is Part & { type: 'file' } => part.type === 'file' && part.url.startsWith('data:');

/** After any other error, the message may have been stored. */
const hadNoEffect = (error: unknown): boolean =>
  isOneOf(error, 'LIMIT_EXCEEDED', 'RATE_LIMITED', 'REJECTED', 'NOT_PERMITTED', 'UNSUPPORTED_VALUE', 'ALREADY_EXISTS');

export class Files {
  readonly #chat: Pick<AgentContext, 'id' | 'streams'>;
  /** Messages take turns, so that none relies on a file which the refusal of another deletes. */
  #last: Promise<void> = Promise.resolve();

  constructor(chat: Pick<AgentContext, 'id' | 'streams'>) {
    this.#chat = chat;
  }

  /** A page sends references back when it edits or regenerates. They will be read with the server's rights. */
  ownsAllOf({ parts }: UIMessage): boolean {
    return parts.every((part) => part.type !== 'file' || !isReference(part.url) || isFileOf(this.#chat.id, part.url));
  }

  /** Stores the files of a message, and gives `use` the message with references. A refusal leaves no file behind. */
  store<T>(message: UIMessage, subject: string | undefined, use: (message: UIMessage) => Promise<T>): Promise<T> {
    if (!message.parts.some(isInline)) return use(message);
    const storing = this.#last.then(async () => {
      const added: Stream<StoredFile>[] = [];
      try {
        const parts: Part[] = [];
        for (const part of message.parts)
          parts.push(isInline(part) ? { ...part, url: await this.#put(part.url, subject, added) } : part);
        return await use({ ...message, parts });
      } catch (error) {
        if (hadNoEffect(error)) await Promise.all(added.map((stream) => stream.delete()));
        throw error;
      }
    });
    this.#last = whenSettled(storing);
    return storing;
  }

  async #put(url: string, subject: string | undefined, added: Stream<StoredFile>[]): Promise<string> {
    const stream = this.#chat.streams.get<StoredFile>(`file-${hash('sha256', url).slice(0, 32)}`, { keepMs: Infinity });
    if (!(await stream.info())?.items) {
      await stream.append(fileIn(url), { subject, isForAll: true });
      added.push(stream);
    }
    return referenceTo(stream.name);
  }
}

function fileIn(dataUrl: string): StoredFile {
  const [, mediaType = 'application/octet-stream'] = /^data:(\w[\w.+/;= -]{0,255});base64,/.exec(dataUrl) ?? [];
  return { mediaType, bytes: Buffer.from(dataUrl.slice(dataUrl.indexOf(',') + 1), 'base64') };
}

export async function fileResponse(streams: FileSource, chat: string, url: string): Promise<Response> {
  const file = isFileOf(chat, url) ? await loadFile(streams, url) : undefined;
  if (file === undefined) return refusal(404, 'This chat has no such file. Pass the encoded `url` of its part.');
  const type = safeTypeOf(file.mediaType);
  const headers = {
    'content-type': type,
    'content-disposition': type.startsWith('application/') ? 'attachment' : 'inline',
    'content-security-policy': 'sandbox',
    'x-content-type-options': 'nosniff',
  };
  return new Response(file.bytes, { headers });
}
