import { isError, messageOf } from '../base/errors.ts';
import type { Logger } from '../base/reporting/log.ts';
import { printable, printableJson } from '../base/reporting/printable.ts';
import { callListener } from '../base/runtime/emitter.ts';

const silent = (): void => undefined;
const toStderr = (level: string) => (message: string, data?: Readonly<Record<string, unknown>>) => {
  // Without an error listener, a closed stderr pipe would end the process.
  if (!process.stderr.listeners('error').includes(silent)) process.stderr.on('error', silent);
  const { part, ...rest } = data ?? {};
  const who = part === undefined || part === 'node' ? 'quorate' : `quorate ${part}`;
  const more = Object.values(rest).every((value) => value === undefined)
    ? ''
    : ` ${printableJson(JSON.stringify(rest, legible))}`;
  process.stderr.write(`${who} ${level}: ${printable(message)}${more}\n`);
};
/** Converts values that JSON would print as `{}` (errors) or throw on (bigints). */
const legible = (_key: string, value: unknown): unknown =>
  isError(value) ? value.message : typeof value === 'bigint' ? String(value) : value;
export const defaultLogger: Logger = { debug: silent, info: silent, warn: toStderr('warn'), error: toStderr('error') };
export const fullLogger: Logger = { ...defaultLogger, debug: toStderr('debug'), info: toStderr('info') };

/** Wraps a logger so that its errors cannot end the process. */
export function unfailing(logger: Logger): Logger {
  const guarded =
    (level: keyof Logger): Logger['debug'] =>
    (message, data) => {
      const write = (): unknown => logger[level](message, data as Readonly<Record<string, unknown>>);
      callListener(write, [], (error) => defaultLogger.error(`The logger failed (${messageOf(error)}) on: ${message}`));
    };
  return { debug: guarded('debug'), info: guarded('info'), warn: guarded('warn'), error: guarded('error') };
}
