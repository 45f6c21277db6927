#!/usr/bin/env perl
# Multiplexes connections over standard input and output for as long as process PID exists.
# Usage: relay.pl /proc/PID
#
# session.rs describes the frame format. Each channel runs in its own process, so that a hung
# channel cannot delay the others.
use strict;
use warnings;
use Socket qw(:DEFAULT :addrinfo MSG_DONTWAIT MSG_ERRQUEUE TCP_NODELAY IPPROTO_TCP);

my $HEADER = 7;
# Writes under 4096 bytes are atomic, so frames from different processes do not interleave.
my $MAX_PAYLOAD = 4000;
my $HEARTBEAT_SECONDS = 0.25;
my $WNOHANG = 1;

my ($process) = @ARGV;
my $own_channel = 0;
# Open channels by number, and channel numbers by the PID of their process.
my (%channels, %children);
my %tasks = (connect => \&carry, resolve => \&resolve, read => \&read_file);

$SIG{PIPE} = 'IGNORE';
END { kill 'KILL', keys %children }
serve();

# Exits if the pod is gone. Its network is gone too, so connection errors would say nothing about
# the server. session.rs recognizes the exit status.
sub require_pod {
    return if -e "$process/root";
    warn "the pod no longer exists\n";
    exit 66;
}

sub send_frame {
    my ($kind, $data) = @_;
    require_pod();
    syswrite STDOUT, pack('N a n/a', $own_channel, $kind, $data // '') or exit;
}

sub fail { send_frame('!', @_); exit }

# Returns the handles that become readable within the given number of seconds.
sub readable {
    my ($seconds, @handles) = @_;
    my $set = '';
    vec($set, fileno $_, 1) = 1 for @handles;
    return if select($set, undef, undef, $seconds) < 1;
    return grep { vec $set, fileno $_, 1 } @handles;
}

sub serve {
    my ($input, $until_heartbeat) = ('', 0);
    while (1) {
        reap();
        if ($until_heartbeat <= 0) {
            send_frame('+');
            $until_heartbeat = $HEARTBEAT_SECONDS;
        }
        (my $ready, $until_heartbeat) = select my $stdin = "\1", undef, undef, $until_heartbeat;
        next if $ready < 1;
        sysread STDIN, $input, 1 << 16, length $input or exit;
        while (length $input >= $HEADER && length $input >= $HEADER + unpack 'x5 n', $input) {
            my ($channel, $kind, $data) = unpack 'N a n/a', $input;
            substr $input, 0, $HEADER + length $data, '';
            open_channel($channel, split ' ', $data) if $kind eq '+';
            syswrite $channels{$channel}{pipe}, $data if $kind eq '=';
            close_channel($channel) if $kind eq '.';
        }
    }
}

# Reaps child processes. Dies if an open channel lost its process, which would look like a hung
# server.
sub reap {
    while ((my $pid = waitpid -1, $WNOHANG) > 0) {
        my $channel = delete $children{$pid} // next;
        require_pod();
        die "a relay process died\n" if $? && $channels{$channel};
    }
}

sub open_channel {
    my ($channel, $task, @arguments) = @_;
    pipe my $reader, my $writer or die "cannot create a pipe: $!\n";
    my $pid = fork // die "cannot start a process: $!\n";
    if ($pid) {
        $channels{$channel} = { pid => $pid, pipe => $writer };
        $children{$pid} = $channel;
        return;
    }
    %channels = %children = ();
    $own_channel = $channel;
    close $writer;
    open STDIN, '<&', $reader or fail($! + 0);
    $tasks{$task}->(@arguments);
    send_frame('.');
    exit;
}

sub close_channel {
    my ($channel) = @_;
    my $pid = (delete $channels{$channel})->{pid};
    kill 'TERM', $pid if ($children{$pid} // 0) == $channel;
}

sub resolve {
    my ($host, $port) = @_;
    my ($error, @addresses) = getaddrinfo($host, $port // '', { socktype => SOCK_STREAM });
    fail($! + 0) if $error == EAI_SYSTEM;
    fail("cannot resolve $host ($error)") if $error;
    return @addresses;
}

# Tries the server's addresses in random order, so that new clients reach all of them.
sub connect_to {
    my @addresses = resolve(@_);
    my $error;
    while (my $address = splice @addresses, rand @addresses, 1) {
        my $socket;
        return without_old_errors($socket) if socket($socket, $address->{family}, SOCK_STREAM, 0) && connect($socket, $address->{addr});
        $error = $! + 0;
    }
    fail($error);
}

# Drains the socket's error queue. If a packet filter rejected the first SYN, Linux keeps the ICMP
# error, and `select` would report the socket as readable forever.
sub without_old_errors {
    my ($socket) = @_;
    1 while defined recv $socket, my $ignored, 1, MSG_ERRQUEUE;
    return $socket;
}

sub carry {
    my $socket = connect_to(@_);
    setsockopt $socket, IPPROTO_TCP, TCP_NODELAY, 1;
    # From here on, exit only when the input closes, so that the client's last bytes are forwarded.
    $SIG{TERM} = 'IGNORE';
    send_frame('+');
    my $unsent = '';
    while (1) {
        for my $handle (readable(length $unsent ? 0.01 : undef, $socket, \*STDIN)) {
            my $length = sysread($handle, my $data, $MAX_PAYLOAD) // fail($! + 0);
            return if !$length;
            if ($handle == $socket) { send_frame('=', $data) } else { $unsent .= $data }
        }
        substr $unsent, 0, send($socket, $unsent, MSG_DONTWAIT) // 0, '' if length $unsent;
    }
}

sub read_file {
    my ($path) = grep { -e } map { "$process/$_" } @_ or fail('no such file');
    open my $file, '<', $path or fail($! + 0);
    send_frame('+');
    while (sysread $file, my $data, $MAX_PAYLOAD) { send_frame('=', $data) }
}
