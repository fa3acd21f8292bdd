// Package restore is the controller that keeps a unit from starting twice after the registry was
// restored.
package restore
