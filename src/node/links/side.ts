/** What the two sides of a link need from their node, and what they give to it. */
import type { Definitions } from '../../agents/durable/definition/callers.ts';
import type { LinkContext, LinkRequest, Links } from '../../base/links/links.ts';
import type { ChannelStatus } from '../../base/reporting/channel-status.ts';
import type { Finding } from '../../base/reporting/finding.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import type { Homes } from '../../work/homes/homes.ts';
import type { ResolvedOptions } from '../options.ts';
import type { MeshLinks } from './mesh-links.ts';

export interface Served {
  readonly request: LinkRequest<unknown, unknown>;
  readonly handler: (input: unknown, context: LinkContext) => Promise<unknown> | AsyncIterable<unknown>;
}

export interface SideParts extends Runtime {
  readonly options: Pick<ResolvedOptions, 'mesh' | 'logger'>;
  readonly version: string;
  readonly entries: SharedEntries;
  readonly homes: Homes;
  readonly definitions: Definitions | undefined;
  /** Returns the channels of the groups that this node validates. */
  readonly channels: () => readonly ChannelStatus[];
  readonly served: ReadonlyMap<string, Served>;
  readonly onChange: (peer: string) => void;
}

export interface Side extends Omit<Links, 'site' | 'onChange' | 'serve'> {
  readonly api: MeshLinks;
  findings(): readonly Finding[];
  stop(): Promise<void>;
}
