/** Returns whether a run in this state comes to its end without an operator. */
export const isUnderWay = ({ state }: { readonly state: string }): boolean =>
  state === 'waiting' || state === 'running' || state === 'undoing';
