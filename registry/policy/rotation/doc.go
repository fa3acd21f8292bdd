// Package rotation decides how the cluster's keys are replaced: both authorities, the gossip key, and
// the keys that follow from the cluster's authority, which seal secrets and prove slices of networks.
//
// One record has the phase. Each phase begins when all who take part have reported the one before:
//
//	TRUST_BOTH  machines use the old keys, and accept the new ones, too
//	USE_NEW     machines use the new keys, and still accept the old; then all is sealed anew
//	DROP_OLD    machines delete the old keys, and end the connections that rest on them
//
// So at no moment does a machine show a key that another refuses. To undo a rotation, the two
// generations change places, and it runs to its end like any other.
//
// A dead machine is left behind, and later joins again with a token. That is not so for a machine that
// runs etcd or holds a replicated volume: the rotation waits for it. etcd reads the authorities that it
// trusts only at its start, so these machines restart their members in each phase, one at a time.
//
// No key is ever in the registry. One control machine makes the new keys, and the others fetch them.
// Whoever has the old authority's key can sign any name until the end. So the public key of each machine
// is noted at the beginning, and new keys go only to a caller that proves it: see [ReportKeyOf].
//
// The package is pure. engine/task/keyrotation is its shell on the leader, and
// cmd/clusterd/internal/keyring follows the orders on each machine.
//
// Open connections for volume replicas, and from the ingress to units, outlast a rotation; new ones need
// the new keys. A phase that lasts two minutes causes a notification. A control machine that is removed
// during a rotation may have the new keys, so status then advises another rotation.
package rotation
