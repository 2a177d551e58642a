export const isIPv6 = (host: string): boolean => host.includes(':');
