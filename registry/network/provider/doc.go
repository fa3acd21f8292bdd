// Package provider has the facts that a machine reports for floating addresses of a hosting
// provider: its links, for AddressLink=, and the results of AddressCommand=.
package provider
