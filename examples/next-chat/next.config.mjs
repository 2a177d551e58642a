export default {
  serverExternalPackages: ['quorate'],
  agentRules: false,
  experimental: { agentUpgrade: false },
  turbopack: { root: import.meta.dirname },
};
