/** The rule against swallowed errors is shown each form that it must refuse, and those that it must accept. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { refusedBy } from './lint-plugins.ts';

const root = join(import.meta.dirname, '../..');
const suppression = '// biome-ignore lint/plugin/no-swallowed-errors:';

const refused = [
  'try { a(); } catch {}',
  'try { a(); } catch { /* It is harmless. */ } finally { b(); }',
  'try { a(); } catch { throw new Error("another"); }',
  'try { a(); } catch (_error) { b(); }',
  'try { a(); } catch (error) { void error; }',
  'try { a(); } catch (error) { if (isBusy(error)) b(); }',
  'p.catch(() => undefined);',
  'p?.catch(async () => { b(); });',
  'p.catch((_error: unknown) => []);',
  'p.catch(function () {});',
  'p.catch(noop);',
  'const quiet = (): void => {}; p.catch(quiet);',
  'function silent(): void {} p.then(silent, silent);',
  'p.then(ok, () => false);',
  'void Promise.allSettled([p]);',
  'await Promise.allSettled(all);',
];
const accepted = [
  'try { a(); } catch (error) { if (!isBusy(error)) throw error; }',
  'try { a(); } catch (cause) { throw new Error("another", { cause }); }',
  'try { a(); } catch (error) { if (!isExpected(error)) onError(error, "a"); }',
  'p.catch(ignoring("ENOENT"));',
  'p.catch(reject);',
  'p.then(() => 1, (error) => report(error));',
  'p.then(() => 1);',
  'const outcomes = await Promise.allSettled(all);',
  `${suppression} a reason.\ntry { a(); } catch {}`,
];

it('the linter fails for each swallowed error in src, and for nothing else', () => {
  expect(refusedBy('slow', 'catches', 'src', [...refused, ...accepted])).toEqual(refused);
});

it('a catch that expects any error stays rare', () => {
  const sources = globSync('src/**/*.{ts,tsx}', { cwd: root }).map((file) => readFileSync(join(root, file), 'utf8'));
  const count = sources.join('').split(suppression).length - 1;
  expect(count).toBeGreaterThan(0);
  expect(count).toBeLessThanOrEqual(35);
});
