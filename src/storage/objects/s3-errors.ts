/** Explains the errors of S3. It quotes their codes only, because their texts can repeat parts of a signed request. */

import { codeOf } from '../../base/catching.ts';
import { isError } from '../../base/errors.ts';
import type { Why } from './unavailable.ts';

export const statusOf = (error: unknown): number | undefined =>
  (error as { $metadata?: { httpStatusCode?: number } } | undefined)?.$metadata?.httpStatusCode;

const nameOf = (error: unknown): string =>
  isError(error) && /^[\w.]{1,64}$/.test(error.name) ? error.name : 'Unknown';

/** The status 404 alone can also mean a missing bucket, or a proxy with no route. */
export const isMissing = (error: unknown): boolean => nameOf(error) === 'NoSuchKey';
export const isConditionFalse = (error: unknown): boolean => statusOf(error) === 412;
export const isUnsupported = (error: unknown): boolean =>
  statusOf(error) === 501 ||
  /^(NotImplemented|InvalidArgument|InvalidRequest|BadRequest)$|NotSupported|Unsupported/.test(nameOf(error));

const credentials = 'AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS_PROFILE, or the role of this machine';
const settings = 'AWS_ENDPOINT_URL, AWS_REGION and QUORATE_S3_PATH_STYLE';
const connection = 'Check the network, AWS_ENDPOINT_URL, and that the server runs';
export const silent: Why = { reason: 'unreachable', text: `the server does not answer in time. ${connection}` };

/** The first pattern that matches "status code" counts. */
const known: readonly (readonly [RegExp, Why['reason'], cause: string, step: string])[] = [
  [/ProviderError/, 'denied', 'no credentials could be loaded', `Set ${credentials}`],
  [/NoSuchBucket|InvalidBucketName/, 'no-bucket', 'there is no such bucket', 'Create it, or correct the URL'],
  [/PathStyle|VirtualHost/, 'refused', 'the bucket must be in the host name', 'Set QUORATE_S3_PATH_STYLE=false'],
  [/TimeTooSkewed/, 'denied', "this machine's clock differs from the server's", 'Set both by NTP'],
  [/AccessKeyId|Signature|Token/, 'denied', 'the server refuses the credentials', `Check ${credentials}`],
  [/^30|HeaderMalformed|Region|Location/, 'refused', 'the bucket is in another region', 'Set AWS_REGION'],
  [/^507|Quota|StorageFull/, 'full', 'the store is full', 'Free some space, or raise its quota'],
  [/InvalidObjectState/, 'refused', 'the object is in offline storage', 'Restore it, and remove that lifecycle rule'],
  [/^40[13]/, 'denied', 'access is denied', 'Allow s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket'],
  [/^413|TooLarge/, 'refused', 'the object is too large', 'Raise the limit of the server, or of its proxy'],
  [/Digest|SHA256Mismatch/, 'unreachable', 'the bytes changed on their way', 'Check the network and its proxies'],
  [/^501/, 'unsupported', 'the server lacks a feature', 'Use one that supports conditional writes'],
  [/^(409|429|503)/, 'busy', 'the server is busy', 'If this lasts, check its load and its limits'],
  [/^5/, 'unreachable', 'the server has failed', 'Check its log and its free space'],
  [/CERT|SELF_SIGNED|VERIFY/, 'unreachable', 'its certificate is not trusted', 'Check it, and NODE_EXTRA_CA_CERTS'],
  [/INVALID_URL|EndpointError/, 'refused', 'the endpoint is not valid', 'Set AWS_ENDPOINT_URL to https://host:port'],
  [/^E[A-Z]|Timeout/, 'unreachable', 'the connection failed', connection],
];

export function whyOf(error: unknown): Why {
  const said = [statusOf(error), codeOf(error) ?? nameOf(error)].join(' ').trim();
  const [, reason = 'refused', cause = 'the request failed', step = `Check ${settings}`] =
    known.find(([pattern]) => pattern.test(said)) ?? [];
  return { reason, text: `${cause} (${said}). ${step}` };
}
