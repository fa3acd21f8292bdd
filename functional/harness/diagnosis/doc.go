// Package diagnosis reads what a cluster reports about its problems, in status, doctor and
// notifications, and follows the advice.
package diagnosis
