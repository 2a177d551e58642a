/** Release d54ad5b0 did not run in pages, so no page has its data. */
import { QuorateError } from '../../../base/errors.ts';

export const migrateFiles = async (): Promise<void> => undefined;

export async function migratingMachine(): Promise<never> {
  throw new QuorateError('VALIDATOR_FAILED', 'The other validators are migrating their state. Reload this page.');
}
