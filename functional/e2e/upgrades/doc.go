// Package upgrades tests upgrades from the last release, and opens what earlier releases have
// stored.
package upgrades
