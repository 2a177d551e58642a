/** Loads the files of the dashboard page. The package includes them prebuilt. In a clone they are built on demand. */
import { readdirSync, readFileSync } from 'node:fs';
import { extname, join } from 'node:path';

type Files = Readonly<Record<string, string>>;

export async function pageFiles(): Promise<Files> {
  const { dirname, filename } = import.meta;
  if (extname(filename) === '.ts') {
    // The path is a variable, so that the bundler does not include the build script in the package.
    const builder = join(dirname, '../../../scripts/build.ts');
    const { buildPage } = (await import(builder)) as { buildPage(): Promise<Files> };
    return buildPage();
  }
  const folder = join(dirname, 'page');
  return Object.fromEntries(readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), 'utf8')]));
}
