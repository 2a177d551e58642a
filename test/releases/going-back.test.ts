/** A validator is rolled back to the last release. */
import { expect, test } from 'vitest';
import { group, testRefusalOfSwitch } from './going-back.ts';
import { lastRelease } from './releases.ts';

test('a validator can go back to the last release until its group has switched', async () => {
  await using site = await group(lastRelease, 2);
  const [old, upgraded] = [site.start(0, site.from), site.start(1)];
  await upgraded.call('count', 130);
  await upgraded.kill();
  expect(await site.start(1, site.from).call('count', 130)).toBe(260);
  expect(await old.call('count', 0)).toBe(260);
});

testRefusalOfSwitch(lastRelease);
