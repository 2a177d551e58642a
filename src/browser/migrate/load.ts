/** Release d54ad5b0 did not run in pages, so no page has its data. */
import { QuorateError } from '../../base/errors.ts';
import type { MachineParts } from '../../migrate/format-1/machine.ts';
import { UpgradingMachine } from '../../migrate/machine.ts';
import { loadMigrations } from '../../migrate/reducers.ts';
import type { CoordinationMachine, FormatNotLoadedError } from '../../protocols/store/machine/machine.ts';

export async function loadMachine(
  parts: MachineParts,
  met: FormatNotLoadedError | undefined,
): Promise<CoordinationMachine> {
  if (met?.format === 1) {
    throw new QuorateError('VALIDATOR_FAILED', 'The other validators are migrating their state. Reload this page.');
  }
  await loadMigrations();
  return new UpgradingMachine(parts.freshReducers, { tree: parts.tree });
}
