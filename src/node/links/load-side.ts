import type { Side, SideParts } from './side.ts';

/** Undefined in a page, which has no links. */
export const loadSide: ((parts: SideParts) => Promise<Side>) | undefined = async (parts) => {
  const { link } = parts.options;
  return link === undefined
    ? new (await import('./hub/hub.ts')).HubSide(parts)
    : new (await import('./site/site.ts')).SiteSide(parts, link);
};
