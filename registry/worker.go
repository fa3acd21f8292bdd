package registry

// FactWorker is "yes" for a machine that a worker token has admitted, and "no" for another.
// The gate takes no record from a worker that hides it.
const FactWorker = "worker"

// IsWorker reports whether the machine can never be a control machine.
func (m *Machine) IsWorker() bool { return m.GetFacts()[FactWorker] == "yes" }

// WorkerTokenKey holds the [Token] that admits a worker. It lies apart from ordinary tokens, so
// that it can't be mistaken for one.
func WorkerTokenKey(sha256hex string) string { return TokensPrefix + "workers/" + sha256hex }
