// Package hook is how a feature gives a unit what it needs on its machine.
//
// Each feature is a package below this one, with its own state and directory. The agent has
// a [List] of them and knows none by name. It asks for a unit's [Needs] and hands them to its
// planner, which puts the steps in order; it calls the hook to carry each one out, and
// notifies it of each [Event] in the unit's life.
//
// To add a hook, embed [Nop] in a type, write the methods that it needs, and add it to the
// list in cmd/clusterd/internal/node, at the end: the list's order is that of the lines in a drop-in,
// and a drop-in that changes is written again at the unit's next start.
//
// A hook never starts or stops a unit; only the agent does.
package hook
