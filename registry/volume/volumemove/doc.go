// Package volumemove decides whether volumes can move to another machine, before any unit is
// stopped for it.
//
// [PlanUnits] finds the units that the move concerns, [Units.CheckPlacement] judges where the
// engine would put them, and [CheckCopies] compares what the volumes need with what the target
// has. None of them does I/O: package server asks the engine and the machines, and package
// agent/volume copies the data.
package volumemove
