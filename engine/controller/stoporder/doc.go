// Package stoporder stops units in the reverse of their start order, across machines.
//
// Whoever stops, unloads or destroys several units writes all their records at once. The
// [Controller] then leaves a unit's assignments as they are while a unit that comes after it is
// still stopping. A unit that keeps running is never waited for, nor is one on a silent machine,
// and each wait has a time limit.
//
// Nothing is stored: the next leader finds the same order in the records, and starts the limits again.
//
// In a planned move, [Controller.OrderOn] also puts the old copy's stop before the new copy's start.
package stoporder
