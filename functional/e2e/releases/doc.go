// Package releases tests how an application gets a new version: apply, rolling updates, the verdict
// on a release, rollbacks, environments and previews.
package releases
