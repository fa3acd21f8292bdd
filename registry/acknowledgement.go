package registry

// AcknowledgedPrefix has the [Acknowledgement] records, by the IDs of their problems.
const AcknowledgedPrefix = "acknowledged/"
