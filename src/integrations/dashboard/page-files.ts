/**
 * The files of the dashboard page, by name. A clone builds them on demand. The build of the package replaces this
 * module with the files themselves, so that they also reach a server that its application has bundled.
 */
import { join } from 'node:path';

export type PageFiles = Readonly<Record<string, string>>;

export async function pageFiles(): Promise<PageFiles> {
  // The path is a variable, because no source may import a script.
  const builder = join(import.meta.dirname, '../../../scripts/build.ts');
  const { buildPage } = (await import(builder)) as { buildPage(): Promise<PageFiles> };
  return buildPage();
}
