# Writes without end through one client of Perl's Redis, and prints the port of the node after each write.
use strict;
use warnings;
use Redis;
use Time::HiRes 'sleep';

$| = 1;
my ($name, $database) = @ARGV;
my $client = Redis->new(
    sentinels              => [ split /,/, $ENV{REDIS_URL} ],
    service                => $name,
    sentinels_cnx_timeout  => 5,
    sentinels_read_timeout => 5,
    reconnect              => 30,
    every                  => 100_000,
);
$client->select($database);
while (1) {
    eval {
        $client->set(perl => 'value');
        print 'wrote through ', $client->info('server')->{tcp_port}, "\n";
    } or print $@;
    sleep 0.05;
}
