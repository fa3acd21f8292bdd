// Package drain waits for the calls that reached a withdrawn instance last.
//
// A program that is told to stop closes its listening socket, and the kernel resets the connections
// that it has not accepted yet. Many programs also drop those whose request they have not read.
// Connections that stay open, as a pool's do, must not hold up each stop, so they get only a moment.
//
// After the program has ended, [Sockets] waits for the data that it has written and the kernel still has.
package drain
