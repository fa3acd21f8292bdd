// Package fences logs the fences that machines report, as an event for each unit.
package fences
