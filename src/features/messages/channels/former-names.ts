/**
 * The channel of a former group keeps that group's origin, under which the receiver has its cursor. So it is a channel
 * of its own, named `HOME@ORIGIN`. No home has an `@` in its name. Stored channels depend on these functions. Pure.
 */

export const formerChannel = (home: string, origin: string): string => `${home}@${origin}`;

/** Returns the home to which a channel leads, and for that of a former group, the origin under which it sends. */
export function endsOf(channel: string): { readonly home: string; readonly origin: string | undefined } {
  const [home = '', origin] = channel.split('@');
  return { home, origin };
}
