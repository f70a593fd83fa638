//! The faults of a witness and of its host.

use crate::{network::Node, world::World};

impl World {
    /// kill -9. The kernel keeps the transactions that are written and not synced.
    pub fn kill_witness(&mut self, n: usize) {
        self.note(|_| format!("FAULT kill w{}", n + 1));
        self.disconnect_witness(n);
        (self.witnesses[n].is_running, self.witnesses[n].is_paused) = (false, false);
    }

    /// Gives the host power, and starts the witness or lets it go on. It reads its order before it connects.
    pub fn start_witness(&mut self, n: usize) {
        let witness = &mut self.witnesses[n];
        if witness.is_lost || witness.is_serving() {
            return;
        }
        self.network.power(Node::Witness(n), true);
        witness.is_paused = false;
        witness.receiver.iter().for_each(|owner| self.sim.resume(*owner));
        if !std::mem::replace(&mut witness.is_running, true) {
            witness.copy.iter_mut().for_each(|copy| copy.sync(self.sim.now()));
            witness.moved_bytes = 0;
            self.connect_witness(n);
        }
        self.note(|_| format!("FAULT w{} runs again", n + 1));
    }

    /// SIGSTOP.
    pub fn pause_witness(&mut self, n: usize) {
        self.note(|_| format!("FAULT stop w{}", n + 1));
        let witness = &mut self.witnesses[n];
        witness.is_paused = witness.is_running;
        witness.receiver.iter().for_each(|owner| self.sim.stop(*owner));
    }

    /// The host loses power, and with it the transactions that are not synced.
    pub fn power_off_witness(&mut self, n: usize) {
        self.network.power(Node::Witness(n), false);
        self.kill_witness(n);
        self.witnesses[n].copy.iter_mut().for_each(|copy| copy.unsynced.clear());
    }

    /// The host and its disk are gone until [`World::wipe_witness`] replaces them.
    pub fn lose_witness(&mut self, n: usize) {
        self.power_off_witness(n);
        self.witnesses[n].is_lost = true;
    }

    /// The witness starts with an empty directory.
    pub fn wipe_witness(&mut self, n: usize) {
        self.kill_witness(n);
        self.note(|_| format!("FAULT w{} is wiped", n + 1));
        self.empty_directory(n);
        (self.witnesses[n].is_lost, self.witnesses[n].is_full) = (false, false);
        self.start_witness(n);
    }

    /// One of the commands that a manager has ever sent to the witness arrives now.
    pub(crate) fn repeat_command(&mut self, n: usize) {
        let witness = &self.witnesses[n];
        let late = self.rng.pick(&witness.sent).filter(|_| witness.is_serving()).cloned();
        if let Some((token, command)) = late {
            self.note(|_| format!("FAULT a command of {token} reaches w{} late", n + 1));
            // Nobody waits for the answer.
            drop(self.command_witness(n, token, &command));
        }
    }
}
