// Package update sends a change of units to the cluster, and waits for its result.
//
// Commands such as start, stop, scale, rollback and apply differ in how they make their request. From
// there on they share this package: [ShowPlan] and [DryRun] preview the request, and an [Update] carries
// it out. Package await does the waiting, and package unitreport has the result for scripts.
package update
