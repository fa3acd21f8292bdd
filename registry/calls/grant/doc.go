// Package grant declares the API calls with which an admin gives ports, volumes, secrets and hosts to a
// set of units and limits its memory and CPU, and computes with ranges of ports.
//
// Package registry/server/grants answers the calls. The limits are a rule of engine/placement.
package grant
