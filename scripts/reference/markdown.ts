/** The pieces of a reference page. Pages use headings and lists, because tables do not fit on a phone. */
import { posix } from 'node:path';

export const code = (text: string): string => `\`${text}\``;
export const fence = (language: string, text: string): string => `\`\`\`${language}\n${text}\n\`\`\``;
export const list = (items: readonly string[]): string => items.map((item) => `- ${item}`).join('\n');
export const number = (value: number): string => value.toLocaleString('en-US');

/** Turns a phrase of the help into a sentence. A first word that is a default value keeps its case. */
export const sentence = (text: string): string =>
  text.replace(/^[a-z](?![\w-]* \(default)/, (first) => first.toUpperCase()).replace(/(?<![.…])$/, '.');

/** Returns a line of links to headings of the same page. */
export const contents = (headings: readonly string[], prefix = ''): string =>
  headings.map((heading) => `[${heading}](#${(prefix + heading).toLowerCase().replaceAll(' ', '-')})`).join(' · ');

/** Joins the blocks that are not empty. The source mentions other pages by their paths, which become links. */
export function page([title, ...blocks]: readonly string[]): string {
  const text = [title, '<!-- Generated from the source by `npm run reference`. Do not edit. -->', ...blocks]
    .filter((block) => block !== '')
    .join('\n\n')
    .replace(/(?<=[\s(])docs\/[\w/-]+\.md/g, (path) => `[${path}](${posix.relative('docs/reference', path)})`);
  return `${text}\n`;
}
