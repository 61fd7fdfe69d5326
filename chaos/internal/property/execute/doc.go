// Package execute runs the cases of the properties. An [Executor] runs a script in the simulation,
// and can then repeat it on real servers, which must match the simulation after every step.
// [SimulatePlan] runs a plan.
//
// A step of a script can stop the run in two ways. [rule.Rule.ViolatedIf] reports a bug in the
// lock. [chaos.Script.Require] only makes the run inconclusive, because the cause may be a stall,
// in which a busy machine delays a client or a master.
package execute
