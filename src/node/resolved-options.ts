/** The options of `createMesh` with every default filled in, as the parts of a node read them. */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { AccessGrant } from '../base/access/access.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type { Pace } from '../base/links/pace.ts';
import type { Logger, LogLevels } from '../base/reporting/log.ts';
import type { Value } from '../base/value.ts';
import type { Libp2pOptions } from '../p2p/libp2p-options.ts';
import type { DefinedStateMachine, MeshOptions, OpenTelemetryApi } from './options.ts';

export interface ResolvedOptions<Custom = Record<string, Value>> {
  readonly mode: 'local' | 'cluster' | 'hybrid';
  readonly link?:
    | (Pace & {
        readonly invitation: string;
        readonly proxy?: string | undefined;
        readonly checkTokensAlone?: boolean | undefined;
        readonly neighbours?:
          | { readonly listen?: readonly string[]; readonly addresses: readonly string[]; readonly multicast: boolean }
          | undefined;
        /** Set if the line is an enrolment key: the prefix that it asks for, and the name that the user has given. */
        readonly naming?: { readonly prefix: string; readonly given: string | undefined };
        /** The name of the site, which is also its `home`. */
        readonly name: string;
        readonly offer?: Omit<AccessGrant, 'subject'> | undefined;
      })
    | undefined;
  readonly acceptLinks?:
    | (Pace & { readonly listen: readonly string[]; readonly announce: readonly string[] })
    | undefined;
  readonly mesh: string;
  /** The option `mesh` was left out. */
  readonly isUnnamed: boolean;
  /** If undefined, `defaultNodeName` provides a name once the id is known. */
  readonly name: string | undefined;
  readonly zone: string;
  readonly home: string | undefined;
  readonly mirrorAccess?: boolean | undefined;
  readonly release?: string | undefined;
  readonly roles: readonly string[];
  readonly capacity: Readonly<Record<string, number>>;
  readonly measureCapacity: boolean;
  readonly dataDir: string | undefined;
  readonly archive:
    | {
        readonly url: string;
        readonly keepMs: number;
        readonly coldAfterMs: number;
        readonly takeOver?: boolean | undefined;
      }
    | undefined;
  /** That of this node's home, if it has one. */
  readonly homeArchive?: ResolvedOptions['archive'];
  /** Only the option. `readEncryptionKeys` adds the variables. */
  readonly encryptionKey: string | readonly string[] | undefined;
  readonly listen: readonly string[];
  readonly announce: readonly string[];
  readonly relay: boolean;
  readonly bootstrap: readonly string[];
  readonly discover: boolean;
  readonly networkKey: string | undefined;
  /** The option `networkKey` is false. */
  readonly admitsAnybody: boolean;
  readonly allow: readonly NodeId[] | undefined;
  readonly libp2p: Required<Libp2pOptions>;
  readonly metadata: StandardSchemaV1<unknown, Custom> | undefined;
  readonly calls: Required<Omit<NonNullable<MeshOptions['calls']>, 'maxMessageBytes'>> & {
    /** Undefined unless it was given, because its default depends on the peer. */
    readonly maxMessageBytes?: number | undefined;
  };
  readonly membership: Required<NonNullable<MeshOptions['membership']>>;
  readonly registry: Required<NonNullable<MeshOptions['registry']>>;
  readonly coordination: ResolvedCoordination;
  readonly logger: Logger;
  readonly logLevel: LogLevels;
  readonly telemetry: OpenTelemetryApi | false | undefined;
  readonly signal: AbortSignal | undefined;
  readonly stopWithinMs?: number | undefined;
  readonly reuse: boolean;
}

export interface ResolvedCoordination {
  readonly validators?: readonly (NodeId | 'self')[] | undefined;
  readonly f?: number | undefined;
  readonly group: string | undefined;
  readonly anchor?: string | undefined;
  readonly found: 'majority' | 'now';
  readonly durable: boolean;
  readonly timeoutMs: number;
  readonly changes?: 'vote' | 'trust' | undefined;
  readonly promoteUpTo?: number | undefined;
  readonly keepAtLeast?: number | undefined;
  readonly zoneValidators?: readonly (NodeId | 'self')[] | undefined;
  readonly machines: readonly DefinedStateMachine[];
  readonly quotaBytes?: number | undefined;
}
