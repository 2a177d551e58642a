/** Reads the ordinal formats of PrefLib: soc, soi, toc and toi. */
import { readFileSync } from 'node:fs';

export interface Election {
  readonly title: string;
  readonly candidates: readonly string[];
  /** One ranking for each voter. A nested list is a tie. */
  readonly ballots: readonly unknown[];
}

/** Throws if the counts in the header differ from the content, as in a file that was cut short. */
export function readElection(file: string): Election {
  const text = readFileSync(file, 'utf8');
  const header = new Map(text.matchAll(/^# ([^:\n]+): (.*)$/gm).map(([, name = '', value = '']) => [name, value]));
  const nameOf = (_: string, value: unknown): unknown =>
    typeof value === 'number' ? header.get(`ALTERNATIVE NAME ${value}`) : value;
  const orders = [...text.matchAll(/^(\d+): (.+)$/gm)];
  const ballots = orders.flatMap(([, voters, order = '']) => {
    const ranking: unknown = JSON.parse(`[${order.replaceAll('{', '[').replaceAll('}', ']')}]`, nameOf);
    return Array.from({ length: Number(voters) }, () => ranking);
  });
  const candidates = [...header].filter(([name]) => name.startsWith('ALTERNATIVE NAME')).map(([, value]) => value);
  const counts = { ALTERNATIVES: candidates.length, VOTERS: ballots.length, 'UNIQUE ORDERS': orders.length };
  for (const [what, count] of Object.entries(counts)) {
    const stated = header.get(`NUMBER ${what}`);
    if (Number(stated) !== count) throw new Error(`${file} has ${count} ${what}, and its header says ${stated}.`);
  }
  return { title: header.get('TITLE') ?? file, candidates, ballots };
}
