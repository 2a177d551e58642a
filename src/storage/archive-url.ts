/** Checks the URL of an archive, without loading a store. No problem repeats the URL, which may hold a secret. */
import { fileURLToPath } from 'node:url';
import { attempt } from '../base/catching.ts';
import { problemWithPath } from '../base/checks/arguments.ts';

export const archiveVariable = 'QUORATE_ARCHIVE';

const forms = 's3://BUCKET/PREFIX, a folder, or a file:// URL';
/** One letter is a drive of Windows. */
const schemeOf = (url: string): string | undefined => /^([a-z][a-z\d+.-]+):/i.exec(url)?.[1];

/** Returns the folder that `url` names, or undefined if it names none. */
export function archiveFolder(url: string): string | undefined {
  if (schemeOf(url) === undefined) return url;
  return attempt(
    () => fileURLToPath(url),
    (error) => error instanceof TypeError || error instanceof URIError,
  );
}

export function problemWithArchiveUrl(url: unknown): string | undefined {
  if (typeof url !== 'string' || url === '' || url.trim() !== url) return `must be ${forms}`;
  const scheme = schemeOf(url);
  const ofShell = problemWithPath(url);
  if (scheme === undefined || ofShell !== undefined) return ofShell;
  if (scheme === 'file') {
    return url.startsWith('file://') && archiveFolder(url) ? undefined : 'must be like file:///mnt/archive';
  }
  if (scheme !== 's3') return `must be ${forms}. For another store that speaks S3, use s3:// and set AWS_ENDPOINT_URL`;
  if (/^s3:\/\/([^/]*|[^/]*:.*)@/.test(url)) {
    return 'must not contain credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use a profile or role';
  }
  if (/^s3:\/\/[\w.-]+(\/[^?#]*)?$/.test(url)) return undefined;
  return 'must be like s3://BUCKET/PREFIX. The endpoint and region come from AWS_ENDPOINT_URL and AWS_REGION';
}
