// Package member runs the life cycle of this machine's etcd member.
//
// [Supervisor] starts the member, records its crashes and a full disk, and carries out what
// [membership.Local.Next] decides about a member that doesn't run. [Peers] follows the other
// control machines, and notices when the cluster goes on with a later registry (epoch).
//
// Which machines have a member is decided by the leader: see package registry/store/membership.
//
// A failure of the member ends clusterd, and systemd restarts it a second later. The member runs inside
// clusterd nevertheless, because a separate process would need more memory and slow down every read.
//
// After a full disk, the member resumes with 80 MiB free if a write has failed, and otherwise with 16 MiB.
// While the other members have no quorum, a failed member is retried at least once a minute, and its data
// is not touched.
package member
