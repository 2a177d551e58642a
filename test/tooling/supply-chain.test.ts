import { expect, test } from 'vitest';
import { installedPackages, supplyProblems } from '../../scripts/supply-chain.ts';

const a = { name: 'a', version: '1.0.0', license: 'MIT', integrity: 'sha512-AA==' };

test.each([
  [a, []],
  [{ ...a, license: '(GPL-3.0 OR MIT)' }, []],
  [{ ...a, license: 'MIT AND SSPL-1.0' }, ['a has a licence to review: MIT AND SSPL-1.0']],
  [{ ...a, hasInstallScript: true }, ['a has an install script']],
  [{ ...a, integrity: '' }, ['a has no checksum']],
])('finds what should keep a package from users (%#)', (one, problems) => {
  expect(supplyProblems([one])).toEqual(problems);
});

test('nothing is wrong with the packages that npm installs with Quorate', () => {
  const packages = installedPackages();
  const names = packages.map(({ name }) => name);
  expect(names).toEqual(expect.arrayContaining(['libp2p', '@libp2p/peer-store', 'yjs']));
  expect(names).not.toContain('vitest');
  expect(supplyProblems(packages)).toEqual([]);
});
