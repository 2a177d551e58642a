/** Checks the packages that users get, and lists the bundled ones for vulnerability scanners. */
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
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

const readLock = (): Record<string, Omit<LockedPackage, 'name'>> =>
  JSON.parse(readFileSync(join(import.meta.dirname, '../package-lock.json'), 'utf8')).packages;

/** Returns the packages in these folders of node_modules. */
function packagesIn(folders: Iterable<string>): LockedPackage[] {
  const locked = readLock();
  return [...folders].sort().map((folder) => {
    const entry = locked[folder];
    if (entry === undefined) throw new Error(`package-lock.json does not have ${folder}. Run npm install.`);
    return { name: folder.split('node_modules/').at(-1) as string, ...entry };
  });
}

/** Returns the packages that npm installs with Quorate, in the versions of package-lock.json. */
export function installedPackages(): LockedPackage[] {
  const locked = readLock();
  const find = (name: string, from: string): string => {
    const folder = `${from}/node_modules/${name}`.replace(/^\//, '');
    return folder in locked || from === ''
      ? folder
      : find(name, from.replace(/\/?node_modules\/(@[^/]+\/)?[^/]+$/, ''));
  };
  const folders = new Set(['']);
  for (const folder of folders) {
    const { dependencies, optionalDependencies } = locked[folder] ?? {};
    for (const name of Object.keys({ ...dependencies, ...optionalDependencies })) folders.add(find(name, folder));
  }
  folders.delete('');
  return packagesIn(folders);
}

/** The licences that docs/contributing/dependencies.md promises. */
const permissive = ['0BSD', 'Apache-2.0', 'BSD-2-Clause', 'BSD-3-Clause', 'BlueOak-1.0.0', 'ISC', 'MIT'];

/** Returns why these packages should not reach users. */
export function supplyProblems(packages: readonly LockedPackage[]): string[] {
  return packages.flatMap(({ name, license = 'no licence', hasInstallScript, integrity }) => {
    const choices = license.replace(/^\((.*)\)$/, '$1').split(' OR ');
    return [
      ...(choices.some((one) => permissive.includes(one)) ? [] : [`${name} has a licence to review: ${license}`]),
      ...(hasInstallScript ? [`${name} has an install script`] : []),
      ...(integrity?.startsWith('sha512-') ? [] : [`${name} has no checksum`]),
    ];
  });
}

/** Returns a CycloneDX document of the packages in these folders of node_modules. Throws if the check finds a problem. */
export function billOfMaterials(bundled: Iterable<string>): string {
  const packages = packagesIn(bundled);
  const problems = supplyProblems(packages);
  if (problems.length > 0) throw new Error(`These packages cannot be bundled:\n${problems.join('\n')}`);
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
