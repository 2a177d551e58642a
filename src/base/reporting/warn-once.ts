/** Warns of an argument that a program may pass again and again, such as the zone of each agent's alarm. */
import type { Logger } from './log.ts';

export type Warn = (text: string) => void;

/** Beyond this many different warnings, more would tell nothing new. */
const maxWarnings = 100;

export function warnOnce(logger: Pick<Logger, 'warn'>): Warn {
  const said = new Set<string>();
  return (text) => {
    if (said.has(text) || said.size === maxWarnings) return;
    said.add(text);
    logger.warn(text);
  };
}
