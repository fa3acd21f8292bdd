// Package unprotect says which protections a change ends, and whether its caller has agreed to that.
//
// [Judge] is the one judgement for all calls. Packages forecast and exposure compare volumes and routes
// for it; the first is also the source of the stricter rules for deployers. [Consent.Check] refuses losses that
// lack consent. [Keep] carries the present protections into the earlier text of a rollback.
//
// The package does no I/O. Package apply collects the facts, and clusterctl asks the user.
package unprotect
