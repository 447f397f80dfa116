import { testCountedWaits } from './counted-waits.ts';

testCountedWaits('consistent-1');
