/** Checks the bundled packages against docs/dependencies.md, and lists them for vulnerability scanners. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import manifest from '../package.json' with { type: 'json' };

/** An entry of package-lock.json, with the name of its package. */
export interface LockedPackage {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
  readonly integrity?: string;
  readonly hasInstallScript?: boolean;
}

/** Returns what is wrong with the packages, given the text of docs/dependencies.md. */
export function supplyProblems(packages: readonly LockedPackage[], document: string): string[] {
  const listed = new Set<string>();
  for (const [, license, names = ''] of document.matchAll(/^\| (.+?) \| (`.+`) \|$/gm)) {
    for (const name of names.replaceAll('`', '').split(', ')) listed.add(`${name} (${license})`);
  }
  const shipped = new Set(packages.map(({ name, license }) => `${name} (${license})`));
  return [
    ...[...shipped].filter((one) => !listed.has(one)).map((one) => `${one} is shipped, but not listed`),
    ...[...listed].filter((one) => !shipped.has(one)).map((one) => `${one} is listed, but not shipped`),
    ...packages.filter((one) => one.hasInstallScript).map(({ name }) => `${name} has an install script`),
    ...packages.filter((one) => !one.integrity?.startsWith('sha512-')).map(({ name }) => `${name} has no checksum`),
  ];
}

/** Returns a CycloneDX document of the packages in these folders of node_modules. Throws if the check finds a problem. */
export function billOfMaterials(bundled: Iterable<string>): string {
  const read = (file: string): string => readFileSync(join(import.meta.dirname, '..', file), 'utf8');
  const locked = JSON.parse(read('package-lock.json')).packages;
  const folders = new Set([...bundled, ...Object.keys(manifest.dependencies).map((name) => `node_modules/${name}`)]);
  const packages = [...folders]
    .sort()
    .map((folder): LockedPackage => ({ name: folder.split('node_modules/').at(-1), ...locked[folder] }));
  const problems = supplyProblems(packages, read('docs/dependencies.md'));
  if (problems.length > 0)
    throw new Error(`Review these packages, and update docs/dependencies.md:\n${problems.join('\n')}`);
  const componentOf = ({ name, version, license }: LockedPackage) => ({
    type: 'library',
    name,
    version,
    purl: `pkg:npm/${name.replace('@', '%40')}@${version}`,
    licenses: [{ expression: license }],
  });
  const components = [...new Map(packages.map(componentOf).map((one) => [one.purl, one])).values()];
  const metadata = { component: componentOf(manifest) };
  return JSON.stringify({ bomFormat: 'CycloneDX', specVersion: '1.6', version: 1, metadata, components }, null, 1);
}
