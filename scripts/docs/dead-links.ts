/** Follows every link within the built site, as a static server would. */
import { globSync, readFileSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

export function deadLinks(site: string): string[] {
  const files = globSync('**/*.html', { cwd: site, exclude: ['media'] }).map((file) => resolve(site, file));
  const pages = new Map(files.map((file) => [file, readFileSync(file, 'utf8')]));
  const exists = (url: URL): boolean => {
    const file = fileURLToPath(url);
    const html = pages.get(file);
    if (html === undefined) return statSync(file, { throwIfNoEntry: false })?.isFile() ?? false;
    return url.hash === '' || html.includes(` id="${decodeURIComponent(url.hash.slice(1))}"`);
  };
  return [...pages].flatMap(([file, html]) =>
    [...html.matchAll(/<(?:a|img|link|script)\b[^>]* (?:href|src)="([^"]*)"/g)].flatMap(([, link = '']) => {
      const url = new URL(link, pathToFileURL(file));
      return url.protocol !== 'file:' || exists(url) ? [] : [`${file}: ${link}`];
    }),
  );
}
