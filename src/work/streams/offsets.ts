/** An offset is the id of a stream, a position in it, and the stamp of the entry there. */
export interface Offset {
  readonly id: string;
  readonly position: number;
  /**
   * The time at which the entry was stored. A restored mesh uses positions again, but at later times. An entry that
   * was stored without one never gets one, so that its offset stays the same.
   */
  readonly stamp?: number | undefined;
}

export const offsetPattern = /^[\da-z]{1,12}-[\da-z]{1,12}\.\d{1,15}(\.[\da-z]{1,10})?$/;

export const formatOffset = ({ id, position, stamp }: Offset): string =>
  stamp === undefined ? `${id}.${position}` : `${id}.${position}.${stamp.toString(36)}`;

/** `offset` must match `offsetPattern`. */
export function parseOffset(offset: string): Offset {
  const [id = '', position, stamp] = offset.split('.');
  return { id, position: Number(position), stamp: stamp === undefined ? undefined : Number.parseInt(stamp, 36) };
}
