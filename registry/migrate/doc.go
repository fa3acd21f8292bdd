// Package migrate converts the records that earlier releases have stored, so that all other code
// knows only their present form.
//
// The conversions are a numbered list of steps, in steps.go. Each is a pure function of one record,
// and changes nothing the second time. So a power cut may interrupt them anywhere, and several
// control machines may run them at once. [Store] commits their results, and [Records]
// converts the records of a backup or a snapshot.
//
// The previous release may be running, and a machine may be downgraded to it, until the cluster's
// floor rises. So a step only adds what that release tolerates. It changes no unit's text, and
// nothing that restarts a unit. The steps run at each start of a control machine, and again when
// the minimum version rises. After that, [SchemaKey] has the number of steps that are done for good.
//
// A damaged record is left as it is. The cluster's own record is never written, because its
// revision marks a restore. A machine's files are converted by package agent/migrate.
package migrate
