package apitypes

// SecretBytesMax is how many bytes a secret may have.
const SecretBytesMax = 512 << 10
