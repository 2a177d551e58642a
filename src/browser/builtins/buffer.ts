import { attempt } from '../../base/catching.ts';

export function isUtf8(bytes: Uint8Array): boolean {
  return attempt(() => new TextDecoder('utf-8', { fatal: true }).decode(bytes), TypeError) !== undefined;
}
