// Package member runs the life cycle of this machine's etcd member.
//
// [Supervisor] starts the member, records its crashes and a full disk, and carries out what
// [membership.Local.Next] decides about a member that doesn't run. [Peers] follows the other
// control machines, and notices when the cluster goes on with a later registry (epoch).
//
// Which machines have a member is decided by the leader: see package registry/membership.
package member
