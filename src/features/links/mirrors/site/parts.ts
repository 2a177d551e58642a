import { isOneOf } from '../../../../base/catching.ts';
import { isExpected } from '../../../../protocols/store/store.ts';
import type { Home } from '../../../../work/homes/homes.ts';
import type { Links } from '../../wire/links.ts';
import type { Age } from './age.ts';
import type { Catalog } from './catalog.ts';

/** What the parts of a site's mirror share. */
export interface SiteParts {
  readonly links: Links;
  readonly home: Home;
  readonly catalog: Catalog;
  readonly age: Age;
}

/** Returns true for an error that passes without an operator. */
export const isTransient = (error: unknown): boolean =>
  isOneOf(error, isExpected, 'NOT_DELIVERED', 'RATE_LIMITED', 'CONFLICT');
