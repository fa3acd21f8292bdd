// Package fleet serves fleet's API, for its clients.
//
// The types and their translation are left to package fleetv1.
package fleet
