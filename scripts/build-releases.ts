/** Builds the released commits ahead of the tests. Otherwise each test file that finds one missing would build it. */
import { releasedPackage, releases } from '../test/releases/releases.ts';

for (const release of releases) await releasedPackage(release);
