/** Builds the released commits ahead of the tests. Otherwise each test file that finds one missing would build it. */
import { lastRelease, releasedPackage, releases } from '../test/releases/releases.ts';

for (const release of process.argv.includes('--last') ? [lastRelease] : releases) await releasedPackage(release);
