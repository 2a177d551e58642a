/**
 * The user's keys for encryption at rest. They encrypt only *data keys*, which are random and encrypt the data. So a
 * change of key rewrites a few bytes. No message here may quote a key.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import * as v from 'valibot';
import { decodeText } from '../../base/encoding/text.ts';
import { messageOf, QuorateError } from '../../base/errors.ts';
import { Cipher, keyBytes } from './cipher.ts';

/** A key, or the new key and then earlier ones. Each is 32 random bytes in base64 or hexadecimal. */
export type EncryptionKey = string | readonly string[];

export interface EncryptionOptions {
  /**
   * The key for encryption at rest, or `[new, ...old]`. What is written is encrypted with the first key, even if what
   * is read is plain. Default: `QUORATE_ENCRYPTION_KEY` or `QUORATE_ENCRYPTION_KEY_FILE`, as in `createMesh`.
   */
  readonly encryptionKey?: string | readonly string[] | undefined;
}

/** Accepts anything, because a schema's message would quote the key. `readEncryptionKeys` checks it. */
export const encryptionKeyArgument: v.OptionalSchema<v.AnySchema, undefined> = v.optional(v.any());

const keyVariable = 'QUORATE_ENCRYPTION_KEY';
const fileVariable = 'QUORATE_ENCRYPTION_KEY_FILE';

export interface DataKey {
  readonly cipher: Cipher;
  /** The data key, sealed with the user's first key. Store it beside the data. */
  readonly wrapped: Uint8Array;
  /** An earlier key has opened it, so `wrapped` should replace what is stored. */
  readonly isStale: boolean;
}

export class EncryptionKeys {
  readonly #current: Cipher;
  readonly #all: readonly Cipher[];

  constructor(current: Uint8Array, ...earlier: readonly Uint8Array[]) {
    this.#current = new Cipher(current);
    this.#all = [this.#current, ...earlier.map((key) => new Cipher(key))];
  }

  /** `context` says what the key is for, and `unwrap` needs the same. */
  createDataKey(context: string): DataKey {
    const key = randomBytes(keyBytes);
    return { cipher: new Cipher(key), wrapped: this.#current.seal(key, context), isStale: false };
  }

  /** Returns undefined if none of the keys fits. */
  unwrap(wrapped: Uint8Array, context: string): DataKey | undefined {
    for (const wrapper of this.#all) {
      const key = wrapper.open(wrapped, context);
      if (key === undefined) continue;
      const isStale = wrapper !== this.#current;
      return { cipher: new Cipher(key), wrapped: isStale ? this.#current.seal(key, context) : wrapped, isStale };
    }
    return undefined;
  }
}

/** Returns the keys of the option, or else of the variables, or undefined if none is set. Throws `KEY_INVALID`. */
export function readEncryptionKeys(
  option: EncryptionKey | undefined,
  env: Readonly<Record<string, string | undefined>> = process.env,
): EncryptionKeys | undefined {
  const texts = option === undefined ? keysInVariables(env) : keysIn([option].flat().join('\n'), 'encryptionKey');
  const [current, ...earlier] = (texts ?? []).map((text) => Buffer.from(text, text.length === 64 ? 'hex' : 'base64'));
  return current && new EncryptionKeys(current, ...earlier);
}

/** Returns the keys in a file, which has one on each line, the newest first. Throws `KEY_INVALID`. */
export function readEncryptionKeyFile(file: string): string[] {
  let text: string;
  try {
    text = decodeText(readFileSync(file), file);
  } catch (cause) {
    if (isKey(file.trim()))
      throw invalid(
        `The encryption key file cannot be read, and its name looks like a key. A key itself belongs in ${keyVariable}.`,
      );
    const message = `The encryption key file cannot be read: ${messageOf(cause).replace(/\.$/, '')}.`;
    throw new QuorateError('KEY_INVALID', message, { file }, { cause });
  }
  return keysIn(text, file);
}

/** The error for data that the keys do not open. `what` begins the sentence, as in "The backup b.qb". */
export function keyRefused(what: string, keys: EncryptionKeys | undefined): QuorateError {
  const message =
    keys === undefined
      ? `${what} is encrypted, and no key was given. Set encryptionKey, ${keyVariable} or ${fileVariable}.`
      : `${what} is encrypted with another key. Give that key. To change it, give both: the new key first, then the old one.`;
  return new QuorateError('KEY_INVALID', message, { reason: keys === undefined ? 'missing' : 'wrong' });
}

function keysInVariables(env: Readonly<Record<string, string | undefined>>): string[] | undefined {
  const [key, file] = [env[keyVariable], env[fileVariable]];
  if (key && file) throw invalid(`Both ${keyVariable} and ${fileVariable} are set. Unset one of them.`);
  if (file) return readEncryptionKeyFile(file);
  // An empty variable is usually a secret that failed to load, so it does not turn encryption off.
  if (key !== undefined) return keysIn(key, keyVariable);
  return file === undefined ? undefined : keysIn(file, fileVariable);
}

const isKey = (text: string): boolean => /^([\da-f]{64}|[\w+/-]{43}=?)$/i.test(text);

function keysIn(text: string, source: string): string[] {
  const keys = text.replaceAll(/^\s*#.*$/gm, '').match(/[^\s,]+/g);
  if (keys === null)
    throw invalid(`${source} is empty. Give it the encryption key, or leave it out for no encryption.`);
  const wrong = keys.find((key) => !isKey(key));
  if (wrong === undefined) return keys;
  throw invalid(
    `A key in ${source} is not valid: it must be 32 random bytes, as 44 characters of base64 or 64 hex digits, and has ${wrong.length} characters. Make one with 'quorate keygen --encryption'.`,
  );
}

const invalid = (message: string): QuorateError => new QuorateError('KEY_INVALID', message);
