// Package lent measures the space that a disk has lent to the machine's pool.
//
// A pool in a file holds gigabytes of free room, and returns them as its disk fills. Code that judges
// how full the disk is counts them as free. Otherwise a protected volume would raise alarms, cost
// the machine its cached images, and keep other volumes from moving there.
package lent
