// Package program gives units the programs that travel with them, as in ExecStart=./shop.
//
// The hook fetches a program's image from other machines before the running version stops, and has
// nsrun-image install it; see agent/image/program. From then on, systemd starts the program without
// any help. A program that no unit of this machine has any more is removed.
package program
