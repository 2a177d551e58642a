import type { Side, SideParts } from './side.ts';

let hub: Promise<typeof import('./hub/hub.ts')> | undefined;
let site: Promise<typeof import('./site/site.ts')> | undefined;
let mail: Promise<typeof import('./mail.ts')> | undefined;
const loadHub = () => (hub ??= import('./hub/hub.ts'));
const loadSite = () => (site ??= import('./site/site.ts'));
/** Undefined in a page. */
export const loadMail: (() => typeof mail) | undefined = () => (mail ??= import('./mail.ts'));

/** A simulation loads the code first, because its virtual time does not wait for an import. */
export const loadLinks = (): Promise<unknown> => Promise.all([loadHub(), loadSite(), loadMail?.()]);

/** Undefined in a page, which has no links. */
export const loadSide: ((parts: SideParts) => Promise<Side>) | undefined = async (parts) => {
  const { link } = parts.options;
  return link === undefined ? new (await loadHub()).HubSide(parts) : new (await loadSite()).SiteSide(parts, link);
};
