/** An offset is the id of a stream and a position in it. */
export interface Place {
  readonly id: string;
  readonly position: number;
}

export const offsetPattern = /^[\da-z]{1,12}-[\da-z]{1,12}\.\d{1,15}$/;

export const offsetOf = (id: string, position: number): string => `${id}.${position}`;

/** `offset` must match `offsetPattern`. */
export function placeOf(offset: string): Place {
  const [id = '', position] = offset.split('.');
  return { id, position: Number(position) };
}
