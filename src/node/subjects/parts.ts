/** What the code about subjects uses of a node. */
import type { Agents } from '../../agents/api/agents.ts';
import type { Definitions } from '../../agents/durable/definition/callers.ts';
import type { Links } from '../../base/links/links.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { Documents } from '../../protocols/documents/documents.ts';
import type { Home, Homes } from '../../work/homes/homes.ts';
import { distinct } from '../../work/homes/listing.ts';
import type { Streams } from '../../work/streams/streams.ts';
import type { HomeWorkflows } from '../../work/workflows/home-workflows.ts';

export interface SubjectParts {
  readonly homes: Homes;
  readonly links: Links;
  readonly clock: Clock;
  readonly definitions?: Definitions | undefined;
  readonly agents: Pick<Agents, 'inspect' | 'delete'>;
  readonly workflows: HomeWorkflows;
  readonly streams: Pick<Streams, 'get' | 'list'>;
  readonly documents: Pick<Documents, 'visit' | 'delete'>;
  readonly warn: (text: string) => void;
}

/** Returns each group that may have something of a subject. The zone of a hybrid node is one, even without agents. */
export const groupsOf = (homes: Homes): readonly Home[] =>
  homes.isAlone ? [homes.root] : distinct([...homes.all(), homes.own ?? homes.root]);
