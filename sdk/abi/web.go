package abi

// FeatureWebAPIs is the feature of a TypeScript module that needs the host's cryptography or time zones.
const FeatureWebAPIs = "web-apis"
