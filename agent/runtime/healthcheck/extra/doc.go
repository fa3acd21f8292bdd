// Package extra is how clusterd asks nsrun-health.service for a check outside the unit's schedule.
// clusterd's sandbox lets it enter no container.
//
// One connection to a Unix socket carries one request, the unit's name, and one [Result]. The package
// does without package net, which nsrun does not link.
package extra
