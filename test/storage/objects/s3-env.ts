import { devNull } from 'node:os';

export const [accessKey, secretKey] = ['test-access-key', 'test-secret-key'];

/** Returns variables that keep an S3 client on this endpoint, and away from the developer's own settings. */
export const s3Env = (endpoint: string): Record<string, string> => ({
  AWS_ENDPOINT_URL: endpoint,
  AWS_ENDPOINT_URL_S3: endpoint,
  AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: 'false',
  AWS_ACCESS_KEY_ID: accessKey,
  AWS_SECRET_ACCESS_KEY: secretKey,
  AWS_SESSION_TOKEN: '',
  QUORATE_S3_PROVIDER: '',
  QUORATE_S3_PATH_STYLE: '',
  AWS_PROFILE: '',
  AWS_CONFIG_FILE: devNull,
  AWS_SHARED_CREDENTIALS_FILE: devNull,
  AWS_EC2_METADATA_DISABLED: 'true',
});
