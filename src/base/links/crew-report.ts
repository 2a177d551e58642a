/** What operators are shown of crews and couriers. */

/** How many messages there are for one site, or for `hub`. */
export interface MessagesFor {
  readonly to: string;
  readonly messages: number;
}

/**
 * How a site stands with its crew, as the device that has its link last told the hub. A change takes up to 15 s. The
 * hub's node keeps it only in memory.
 */
export interface CrewReport {
  /** When it last changed, by the hub's clock. It holds while the site is online, and otherwise held at `lastSeenAt`. */
  readonly at: number;
  /** The neighbours to which it is connected. */
  readonly reaches: readonly string[];
  /** Its own messages that wait for neighbours. Those for the hub are in `backlog.incoming`. */
  readonly waiting: readonly MessagesFor[];
  /** The sealed messages of others that it stores as their courier. */
  readonly carried: readonly MessagesFor[];
}

/** The sealed messages of one sender that a courier stores for one receiver. */
export interface CarriedMessages {
  readonly from: string;
  readonly messages: number;
  readonly bytes: number;
  /** Since when it has had some, in milliseconds since 1970. */
  readonly since: number;
}

/** What a node's metrics say of crews. */
export interface CrewReadings {
  /** At a site of a crew: the state of each neighbour that has a device, and is not banned. */
  readonly neighbours: readonly ('online' | 'offline')[] | undefined;
  readonly carriedBytes: number;
}

export const messagesIn = (all: readonly { readonly messages: number }[] = []): number =>
  all.reduce((sum, { messages }) => sum + messages, 0);
