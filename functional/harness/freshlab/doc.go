// Package freshlab boots servers without clusterd, as a provider delivers them, and a laptop from
// which a user installs it over SSH.
package freshlab
