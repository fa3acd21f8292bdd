// Package runner runs the leader's tasks that keep all their state in the cluster store.
//
// Such a task runs on every control machine, for as long as the machine has that role, and asks
// [Runner.Leadership] before each step whether it may act. Its steps may call other machines and take hours,
// which is why it is no controller of the engine. It remembers nothing that the next leader would need.
//
// A cached view may be out of date, and a leader may be deposed at any moment. So a task has three
// safeguards. Before it acts on another machine, it checks the leadership in a fresh snapshot, which a machine
// without a quorum can't get. Each of its writes requires that the record it is about is unchanged. And a
// write through [Runner.CommitAsLeader] also fails once the leader has changed.
//
// [Runner.Watch] gives each record that needs work a goroutine of its own, so that a slow one delays no other.
// cmd/clusterd/internal/node/leader.go lists the tasks.
package runner
