/** What the homes of a node ask of its links, to tell which names live in another mesh. */
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { Home, Homes } from '../../../work/homes/homes.ts';
import type { Policies } from '../policy/policies.ts';

export interface RoutingParts {
  readonly root: Home;
  readonly policies: Policies;
  readonly entries: SharedEntries;
  readonly registry: Pick<LocalRegistry, 'lookup'>;
  /** The kinds that this node's own code has used with `home: 'byKey'`. */
  readonly expected: ReadonlySet<string>;
  readonly onChange: () => void;
}

export interface NamesAcrossLinks extends Pick<Homes, 'linkOf' | 'linksOf' | 'doubtOf'> {
  isSite(home: string): boolean;
  /** Whether a site may have kinds that it has not named yet: it is only invited, is offline, or may still be starting. */
  isAwaitedSite(home: string): boolean;
  /** Whether a name is of this site's own home, although the device that hosts its kind may not have been heard yet. */
  isExpectedHere(name: string): boolean;
  /** Resolves once the kinds that the peers had at this node's start can be routed. */
  whenChecked(options?: OrderingOptions): Promise<void>;
}
