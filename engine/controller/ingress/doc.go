// Package ingress is the controller that puts ingress machines on the overlay networks of routed units.
package ingress
