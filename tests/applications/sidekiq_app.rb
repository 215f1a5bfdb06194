# Sidekiq's jobs. Run as a program, it is also a client that checks their results.
require "sidekiq"
require "sidekiq/api"

# The default would leave a scheduled job waiting for up to 15 seconds.
Sidekiq.options[:poll_interval_average] = 0.2

class Record
  include Sidekiq::Worker

  def perform(name)
    Sidekiq.redis { |redis| redis.rpush("done", name) }
  end
end

# While the only thread runs this job, both queues fill up.
class Fill
  include Sidekiq::Worker

  def perform
    Sidekiq::Client.push_bulk("class" => Record, "args" => Array.new(20) { |n| ["default #{n}"] })
    20.times { |n| Record.set(queue: "critical").perform_async("critical #{n}") }
  end
end

class Hopeless
  include Sidekiq::Worker
  sidekiq_options retry: 0

  def perform
    raise "this job always fails"
  end
end

def wait_until(what)
  deadline = Time.now + 60
  until yield
    abort "waited in vain until #{what}" if Time.now > deadline
    sleep 0.02
  end
end

def done
  Sidekiq.redis { |redis| redis.lrange("done", 0, -1) }
end

if $PROGRAM_NAME == __FILE__
  Fill.perform_async
  wait_until("both queues are done") { done.size == 40 }
  expected = %w[critical default].flat_map { |queue| Array.new(20) { |n| "#{queue} #{n}" } }
  abort "wrong order: #{done}" unless done == expected

  Record.set(queue: "critical").perform_in(0.2, "scheduled")
  Hopeless.perform_async
  wait_until("the scheduled job is done") { done.last == "scheduled" }
  wait_until("the failed job is dead") { Sidekiq::DeadSet.new.size == 1 }
  wait_until("the worker has registered") { Sidekiq::ProcessSet.new.size == 1 }
  abort "jobs are left" unless Sidekiq::Stats.new.queues == { "critical" => 0, "default" => 0 }
end
