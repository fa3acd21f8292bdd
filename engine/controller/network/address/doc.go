// Package address is the controller that lets only one machine at a time have a floating address.
package address
