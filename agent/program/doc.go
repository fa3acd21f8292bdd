// Package program runs other programs whose output is data that must arrive whole.
//
// Building their commands and explaining their errors are left to the callers.
package program
